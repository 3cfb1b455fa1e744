package proxy

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A producer keeps sending, and reads no answers. Its requests hold all the memory, so it has to be
// disconnected.
func TestProducerThatReadsNothingIsDisconnected(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.GiveUp = 300 * time.Millisecond })
	req := produceRequest(9, -1, plain(0, "a", time.Now().UnixMilli()))
	for i := range int32(500) { // for large answers
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: testPartitions + i})
	}
	c := r.dial(t)
	c.conn.SetDeadline(time.Now().Add(20 * time.Second))
	var err error
	for err == nil {
		err = c.sendQuietly(req)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("it is still connected")
	}
	expect(t, "another client", r.dial(t).produce(produceRequest(9, -1, plain(1, "b", time.Now().UnixMilli())))[0].code, 0)
}
