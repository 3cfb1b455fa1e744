package nonidempotent_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// A value is stored, but its answer hangs, and the client gives up. A newer value is acknowledged
// on another connection. If the old value comes again, it must be stored behind that.
func TestOvertakenValueWhoseAnswerHangs(t *testing.T) {
	t.Parallel()
	r, hangs := NewHoldingRig(t, kversion.V4_0_0(), func(c *proxy.Config) { c.GiveUp = time.Minute })
	defer close(hangs)
	c, other, direct := r.Dial(t), r.Dial(t), r.Direct(t) // over the broker's own address
	r.BrokerAddr = r.Addr().String()
	gone := r.Dial(t)
	gone.Send(produceValues("a"))
	Eventually(t, "it is stored", func() bool { return direct.End(0) == 1 })
	release := make(chan struct{})
	held, newer := make(chan struct{}), produceValues("b")
	inTurn(r) <- turnOf{held: held, may: release}
	id := c.Send(newer)
	<-held
	gone.Conn.Close()
	Eventually(t, "it is open", func() bool { return r.OpenCopies() == 1 })
	other.Produce(ProduceRequest(9, 1, Plain(1, "x", 7))) // it waits until the end is recorded
	close(release)
	Expect(t, "newer value", AnswersOf(c.Receive(newer, id)), []Answer{{0, 0, 1}})
	Expect(t, "old value", c.Produce(produceValues("a")), []Answer{{0, 0, 2}})
	Expect(t, "log", direct.Values(), "aba")
}
