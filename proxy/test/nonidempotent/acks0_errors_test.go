package proxy

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A broker refuses a batch with acks=0 by closing the connection. The client must notice, even
// while it waits for answers to other batches.
func TestRefusalWithoutAnAnswer(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	pid := c.producerID()
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		if req.(*kmsg.ProduceRequest).Acks == 0 {
			return nil, errors.New("refused"), true
		}
		return nil, nil, false
	})
	release := make(chan struct{})
	held := r.holdProduce(release)
	c.send(produceRequest(9, -1, testBatch{pid: pid, count: 1}))
	<-held
	c.send(produceRequest(9, 0, testBatch{partition: 1, pid: pid, count: 1}))
	c.send(produceRequest(9, -1, testBatch{partition: 2, pid: pid, count: 1}))
	eventually(t, "all are on their way", func() bool { return r.Stats().Forwarded.Load() == 2 })
	close(release)
	c.receive(produceRequest(9, -1), 2)
	c.mustBeClosed()
}
