package relay_test

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// A producer keeps sending, and reads no answers. Its requests hold all the memory, so it has to be
// disconnected.
func TestProducerThatReadsNothingIsDisconnected(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) { c.GiveUp, c.FrameTimeout = 300*time.Millisecond, time.Hour })
	req := ProduceRequest(9, -1, Plain(0, "a", time.Now().UnixMilli()))
	for i := range int32(500) { // for large answers
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: Partitions + i})
	}
	c := r.Dial(t)
	var err error
	// Filling the buffers takes as long as the machine needs. They hold far fewer requests than these.
	for n := 0; err == nil && n < 100_000; n++ {
		c.Conn.SetDeadline(time.Now().Add(wait.Limit))
		err = c.SendQuietly(req)
	}
	if err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("it is still connected")
	}
	Expect(t, "another client", r.Dial(t).Produce(ProduceRequest(9, -1, Plain(1, "b", time.Now().UnixMilli())))[0].Code, 0)
}
