package proxy

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/wait"
)

// A producer keeps sending, and reads no answers. Its requests hold all the memory, so it has to be
// disconnected.
func TestProducerThatReadsNothingIsDisconnected(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.GiveUp, c.FrameTimeout = 300*time.Millisecond, time.Hour })
	req := produceRequest(9, -1, plain(0, "a", time.Now().UnixMilli()))
	for i := range int32(500) { // for large answers
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: testPartitions + i})
	}
	c := r.dial(t)
	var err error
	// Filling the buffers takes as long as the machine needs. They hold far fewer requests than these.
	for n := 0; err == nil && n < 100_000; n++ {
		c.conn.SetDeadline(time.Now().Add(wait.Limit))
		err = c.sendQuietly(req)
	}
	if err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("it is still connected")
	}
	expect(t, "another client", r.dial(t).produce(produceRequest(9, -1, plain(1, "b", time.Now().UnixMilli())))[0].code, 0)
}
