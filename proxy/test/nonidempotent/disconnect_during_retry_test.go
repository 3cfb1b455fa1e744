package proxy

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A client sends two messages again. One of them is stored. For the other, that is unknown,
// and the broker is slow to answer. Meanwhile the client disconnects, and sends the first
// message once more. It must be stored only once.
func TestClientLeavesWhileItsRetryIsDecidedOn(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.hangUp(t, r.dial(t), plain(0, "a", 7))
	c, other := r.dial(t), r.dial(t)
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 7), nil, true })
	expect(t, "error", c.produce(produceRequest(9, 1, plain(1, "bc", 7))), []answerOf{{1, 7, -1}})
	release := make(chan struct{})
	held := r.holdProduce(release)
	c.send(produceRequest(9, 1, plain(0, "a", 7), plain(1, "b", 7)))
	<-held
	c.conn.Close()
	expect(t, "retry", other.produce(produceRequest(9, 1, plain(0, "a", 7))), []answerOf{{0, 0, 0}})
	close(release)
	expect(t, "log end", r.direct(t).end(0), 1)
}
