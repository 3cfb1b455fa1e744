package proxy

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Two replicas of Oncegate share one address. One of them has seen that a batch was refused,
// and then the client continued through the other one. When it comes back to the first, the old
// refusal is no longer true.
func TestClientGoesOnThroughAnotherReplica(t *testing.T) {
	t.Parallel()
	broker := newBroker(t)
	one, other := newRigBefore(t, broker, broker.ListenAddrs()), newRigBefore(t, broker, broker.ListenAddrs())
	send := func(c *testClient, first int32) answerOf {
		return c.produce(produceRequest(9, -1, testBatch{pid: 7, first: first, count: 1}))[0]
	}
	broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 6), nil, true })
	expect(t, "refused", send(one.dial(t), 0), answerOf{0, 6, -1})
	c := other.dial(t)
	for i := range int32(10) {
		expect(t, "through the other replica", send(c, i), answerOf{0, 0, int64(i)})
	}
	one.listProducers(9)
	expect(t, "a retry directly to Kafka", send(one.direct(t), 9), answerOf{0, 0, 9})
	c = one.dial(t)
	expect(t, "a retry through the first replica", send(c, 9), answerOf{0, 0, 9})
	expect(t, "the next batch", send(c, 10), answerOf{0, 0, 10})
}
