package nonidempotent_test

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// A broker refuses a batch with acks=0 by closing the connection. The client must notice, even
// while it waits for answers to other batches.
func TestRefusalWithoutAnAnswer(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	pid := c.ProducerID()
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		if req.(*kmsg.ProduceRequest).Acks == 0 {
			return nil, errors.New("refused"), true
		}
		return nil, nil, false
	})
	release := make(chan struct{})
	held := r.HoldProduce(release)
	c.Send(ProduceRequest(9, -1, Batch{PID: pid, Count: 1}))
	<-held
	c.Send(ProduceRequest(9, 0, Batch{Partition: 1, PID: pid, Count: 1}))
	c.Send(ProduceRequest(9, -1, Batch{Partition: 2, PID: pid, Count: 1}))
	Eventually(t, "all are on their way", func() bool { return r.Stats().Forwarded.Load() == 2 })
	close(release)
	c.Receive(ProduceRequest(9, -1), 2)
	c.MustBeClosed()
}
