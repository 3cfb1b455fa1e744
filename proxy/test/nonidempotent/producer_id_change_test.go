package proxy

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/fake"
)

// A client closes its connection while a batch is in flight and the next one waits for a new
// producer id. A retry must wait until it is known what that connection leaves open.
func TestEndBetweenTwoProducers(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	release := make(chan struct{})
	defer close(release)
	held := r.holdProduce(release)
	c.send(produceRequest(9, 1, plain(0, "a", 7)))
	<-held
	r.broker.ControlKey(int16(kmsg.InitProducerID), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.DropControl()
		fake.Hold(r.broker, release)
		return nil, nil, false
	})
	s := r.theSession(t)
	r.contact.Add(1) // the producer id can't be used any more
	c.send(produceRequest(9, 1, plain(1, "b", 7)))
	eventually(t, "it has no producer", func() bool { return r.sum(func(s *session) int { return len(s.Pipeline().OwnIDs().All()) }) == 0 })
	s.OutboxMu.Lock() // it takes a while to learn what has arrived
	defer s.OutboxMu.Unlock()
	c.conn.Close()
	eventually(t, "the end is noticed", s.Client().Gone.Load)
	r.ends.Look()
	expect(t, "a retry counts as new", r.receipts.Empty(), false)
}
