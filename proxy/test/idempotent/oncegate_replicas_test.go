package idempotent_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// Two replicas of Oncegate share one address. One of them has seen that a batch was refused,
// and then the client continued through the other one. When it comes back to the first, the old
// refusal is no longer true.
func TestClientGoesOnThroughAnotherReplica(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	one, other := NewRigBefore(t, broker, broker.ListenAddrs()), NewRigBefore(t, broker, broker.ListenAddrs())
	send := func(c *Client, first int32) Answer {
		return c.Produce(ProduceRequest(9, -1, Batch{PID: 7, First: first, Count: 1}))[0]
	}
	broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, 6), nil, true })
	Expect(t, "refused", send(one.Dial(t), 0), Answer{0, 6, -1})
	c := other.Dial(t)
	for i := range int32(10) {
		Expect(t, "through the other replica", send(c, i), Answer{0, 0, int64(i)})
	}
	listProducers(one, 9)
	Expect(t, "a retry directly to Kafka", send(one.Direct(t), 9), Answer{0, 0, 9})
	c = one.Dial(t)
	Expect(t, "a retry through the first replica", send(c, 9), Answer{0, 0, 9})
	Expect(t, "the next batch", send(c, 10), Answer{0, 0, 10})
}
