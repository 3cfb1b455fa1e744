package proxy

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kversion"
)

// A value is stored, but its answer hangs, and the client gives up. A newer value is acknowledged
// on another connection. If the old value comes again, it must be stored behind that.
func TestOvertakenValueWhoseAnswerHangs(t *testing.T) {
	t.Parallel()
	r, hangs := newHoldingRig(t, kversion.V4_0_0(), func(c *Config) { c.GiveUp = time.Minute })
	defer close(hangs)
	c, other, direct := r.dial(t), r.dial(t), r.direct(t) // over the broker's own address
	r.addr = r.Addr().String()
	gone := r.dial(t)
	gone.send(produceValues("a"))
	eventually(t, "it is stored", func() bool { return direct.end(0) == 1 })
	release := make(chan struct{})
	held, newer := make(chan struct{}), produceValues("b")
	r.inTurn() <- turnOf{held: held, may: release}
	id := c.send(newer)
	<-held
	gone.conn.Close()
	eventually(t, "it is open", func() bool { return r.OpenCopies() == 1 })
	other.produce(produceRequest(9, 1, plain(1, "x", 7))) // it waits until the end is recorded
	close(release)
	expect(t, "newer value", answersOf(c.receive(newer, id)), []answerOf{{0, 0, 1}})
	expect(t, "old value", c.produce(produceValues("a")), []answerOf{{0, 0, 2}})
	expect(t, "log", direct.values(), "aba")
}
