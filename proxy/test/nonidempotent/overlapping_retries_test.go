package nonidempotent_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// turnOf says what a broker does with one Produce request: it waits for may, and then stores
// the batch or answers with an error that may also come after an append.
type turnOf struct {
	refused   bool
	held, may chan struct{} // nil if the broker does not wait
}

// inTurn lets the broker handle the next Produce requests as their turns say.
func inTurn(r *Rig) (turns chan<- turnOf) {
	all := make(chan turnOf, 10)
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		select {
		case turn := <-all:
			if turn.held != nil {
				close(turn.held)
				fake.Hold(r.Broker, turn.may)
			}
			return Refusal(req, InDoubt), nil, turn.refused
		default:
			return nil, nil, false
		}
	})
	return all
}

// Oncegate doesn't know whether two records are stored; they aren't. Then several attempts to
// fill their slot are in flight at once. One has only the first record, and is stored. Another
// has both, and fails. That failure says nothing about the first one, and the second record
// still has to be stored.
func TestAttemptsAtOneSlot(t *testing.T) {
	t.Parallel()
	failed := []Answer{{0, InDoubt, -1}}
	for name, attempt := range map[string]func(*testing.T, *Rig, chan<- turnOf) (end func()){
		"with a new record": func(t *testing.T, r *Rig, turns chan<- turnOf) func() {
			c, req, turn := r.Dial(t), ProduceRequest(9, 1, Plain(0, "abc", 7)), turnOf{true, make(chan struct{}), make(chan struct{})}
			turns <- turn
			id := c.Send(req)
			<-turn.held
			return func() {
				close(turn.may)
				Expect(t, "all and a new one", AnswersOf(c.Receive(req, id)), failed)
			}
		},
		// The client closes its connection while it still waits for the other partition.
		"taken back": func(t *testing.T, r *Rig, turns chan<- turnOf) func() {
			c, turn := r.Dial(t), turnOf{false, make(chan struct{}), make(chan struct{})}
			turns <- turnOf{refused: true}
			turns <- turn
			Expect(t, "on another partition", c.Produce(ProduceRequest(9, 1, Plain(1, "xy", 7)))[0].Code, InDoubt)
			r.ForgetChains()
			before := r.Stats().Connections.Load()
			c.Send(ProduceRequest(9, 1, Plain(0, "ab", 7), Plain(1, "x", 7)))
			<-turn.held
			c.Conn.Close()
			return func() {
				close(turn.may)
				Eventually(t, "its session ends", func() bool { return r.Stats().Connections.Load() == before+1 }) // two others have come
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := NewRig(t)
			turns := inTurn(r)
			turns <- turnOf{refused: true}
			Expect(t, "both", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "ab", 7))), failed)
			r.ForgetChains()
			end := attempt(t, r, turns)
			c, other := r.Dial(t), r.Dial(t)
			turns <- turnOf{refused: true}
			Expect(t, "both again", other.Produce(ProduceRequest(9, 1, Plain(0, "ab", 7))), failed)
			part := turnOf{false, make(chan struct{}), make(chan struct{})}
			turns <- part
			req := ProduceRequest(9, 1, Plain(0, "a", 7))
			id := c.Send(req)
			<-part.held
			end()
			close(part.may)
			Expect(t, "a part", AnswersOf(c.Receive(req, id))[0].Code, wire.None)
			Expect(t, "the rest", other.Produce(ProduceRequest(9, 1, Plain(0, "b", 7)))[0].Code, wire.None)
			Expect(t, "log end", r.Direct(t).End(0), 2)
		})
	}
}

// Two programs share a client id. One finishes a batch that is in doubt. The other has an equal record, and has
// begun its decision before that batch was sent. It must not write into the batch's slot meanwhile: the batch's
// success would then count for that one record, and the retry of the other would be stored again.
func TestRetryMeetsChainInFlight(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	turns := inTurn(r)
	first, second := r.Dial(t), r.Dial(t)
	failed := []Answer{{0, InDoubt, -1}}
	turns <- turnOf{refused: true}
	Expect(t, "x", second.Produce(ProduceRequest(9, 1, Plain(0, "x", 7))), failed)
	r.ForgetChains()

	asked, answer := r.HoldOne(kmsg.Metadata)
	equal := ProduceRequest(9, 1, Plain(0, "bx", 7))
	equalID := second.Send(equal)
	<-asked

	turns <- turnOf{refused: true}
	Expect(t, "a and b", first.Produce(ProduceRequest(9, 1, Plain(0, "ab", 7))), failed)
	chain, refill := turnOf{false, make(chan struct{}), make(chan struct{})}, turnOf{false, make(chan struct{}), make(chan struct{})}
	turns <- chain
	next := ProduceRequest(9, 1, Plain(0, "n", 7))
	nextID := first.Send(next)
	<-chain.held
	turns <- refill
	answer()
	select {
	case <-refill.held:
	case <-time.After(200 * time.Millisecond): // the second program waits, as it should
	}
	close(chain.may)
	Eventually(t, "the chain is stored", func() bool { return r.Direct(t).End(0) >= 2 })
	<-refill.held
	time.Sleep(50 * time.Millisecond) // for the chain's response
	close(refill.may)

	Expect(t, "n", AnswersOf(first.Receive(next, nextID))[0].Code, wire.None)
	Expect(t, "b and x", AnswersOf(second.Receive(equal, equalID))[0].Code, wire.None)
	Expect(t, "the retry of a", first.Produce(ProduceRequest(9, 1, Plain(0, "a", 7))), []Answer{{0, wire.None, 0}})
	Expect(t, "log end", r.Direct(t).End(0), 4)
}
