package nonidempotent_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// A client closes its connection while a batch is in flight and the next one waits for a new
// producer id. A retry must wait until it is known what that connection leaves open.
func TestEndBetweenTwoProducers(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	release := make(chan struct{})
	defer close(release)
	held := r.HoldProduce(release)
	c.Send(ProduceRequest(9, 1, Plain(0, "a", 7)))
	<-held
	asked := make(chan struct{})
	r.Broker.ControlKey(int16(kmsg.InitProducerID), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.DropControl()
		close(asked)
		fake.Hold(r.Broker, release)
		return nil, nil, false
	})
	s := r.TheSession(t)
	r.ConnGeneration.Add(1) // the producer id can't be used any more
	c.Send(ProduceRequest(9, 1, Plain(1, "b", 7)))
	<-asked
	s.OutboxMu.Lock() // it takes a while to learn what has arrived
	defer s.OutboxMu.Unlock()
	c.Conn.Close()
	Eventually(t, "the end is noticed", s.Client().Disconnected.Load)
	r.Ends.Look()
	Expect(t, "a retry counts as new", r.Receipts.Empty(), false)
}
