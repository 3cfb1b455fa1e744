package nonidempotent_test

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// Three runs of a script send the same message, and close their connections before the answer. Only a run that has waited has
// seen a failure, and only then is the next message its retry. That one is answered at once, so the third is new again.
func TestScriptsSendAnEqualMessage(t *testing.T) {
	t.Parallel()
	for patience, log := range map[time.Duration]string{400 * time.Millisecond: "ddd", time.Second: "dd"} {
		t.Run(patience.String(), func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				r := b.NewRig(Patient)
				for range 3 {
					c, release := r.Dial(t), make(chan struct{})
					r.HoldProduce(release)
					c.Send(ProduceRequest(9, 1, Plain(0, "d", time.Now().UnixMilli()+1)))
					time.Sleep(patience)
					c.Conn.Close()
					synctest.Wait()
					close(release)
					r.AwaitSessions(t, 0)
				}
				Expect(t, "log", r.Dial(t).Values(), log)
			})
		})
	}
}

// One timestamp in a thousand is a whole second. The batches before it show that the client's clock is finer.
func TestAWholeSecondOfAPreciseClockProvesARetry(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	c.WarmUp()
	r.HangUp(t, c, Plain(0, "a", 5000))
	Expect(t, "the retry", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "a", 5000))), []Answer{{0, 0, 1}})
}

// A client that gets an error has seen the failure, however quickly it comes.
func TestRenewedRetryAfterAnError(t *testing.T) {
	t.Parallel()
	r := ErrorRig(t, wire.NotEnoughReplicasAfterAppend, true)
	c := r.Dial(t)
	Expect(t, "the first attempt", c.Produce(ProduceRequest(9, -1, Plain(0, "a", 7)))[0].Code, wire.NotEnoughReplicasAfterAppend)
	c.Conn.Close()
	r.AwaitSessions(t, 0)
	c = r.Dial(t)
	Expect(t, "the retry", c.Produce(ProduceRequest(9, -1, Plain(0, "a", 5*60_000))), []Answer{{0, 0, 0}})
}

// The next process still knows which failures the clients have seen.
func TestWhatAClientHasSeenOutlivesAKill(t *testing.T) {
	t.Parallel()
	r := NewJournaled(t, NewBroker(t), t.TempDir())
	r.TimeOut(t, r.Dial(t), Plain(0, "a", 7))
	hasty, release := r.Dial(t), make(chan struct{})
	r.HoldProduce(release)
	hasty.Send(ProduceRequest(9, 1, Plain(0, "bc", 7)))
	hasty.Conn.(*net.TCPConn).CloseWrite()
	Eventually(t, "the end is noticed", func() bool { return r.OpenCopies() == 2 })
	close(release)
	r.AwaitSessions(t, 0)
	c := r.Kill(t).Dial(t)
	for _, b := range []Batch{Plain(0, "a", 8), Plain(0, "b", 8), Plain(0, "c", 7)} {
		Expect(t, "error", c.Produce(ProduceRequest(9, 1, b))[0].Code, 0)
	}
	Expect(t, "log", c.Values(), "abcb")
}
