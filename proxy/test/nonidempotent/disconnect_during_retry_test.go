package nonidempotent_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// A client sends two messages again. One of them is stored. For the other, that is unknown,
// and the broker is slow to answer. Meanwhile the client disconnects, and sends the first
// message once more. It must be stored only once.
func TestClientLeavesWhileItsRetryIsDecidedOn(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	r.HangUp(t, r.Dial(t), Plain(0, "a", 7))
	c, other := r.Dial(t), r.Dial(t)
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, InDoubt), nil, true })
	Expect(t, "error", c.Produce(ProduceRequest(9, 1, Plain(1, "bc", 7))), []Answer{{1, InDoubt, -1}})
	release := make(chan struct{})
	held := r.HoldProduce(release)
	c.Send(ProduceRequest(9, 1, Plain(0, "a", 7), Plain(1, "b", 7)))
	<-held
	c.Conn.Close()
	Expect(t, "retry", other.Produce(ProduceRequest(9, 1, Plain(0, "a", 7))), []Answer{{0, 0, 0}})
	close(release)
	Expect(t, "log end", r.Direct(t).End(0), 1)
}
