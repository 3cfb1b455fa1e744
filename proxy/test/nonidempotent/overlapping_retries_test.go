package proxy

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/fake"
)

// turnOf says what a broker does with one Produce request: it waits for may, and then stores
// the batch or answers with an error that may also come after an append.
type turnOf struct {
	refused   bool
	held, may chan struct{} // nil if the broker does not wait
}

// inTurn lets the broker handle the next Produce requests as their turns say.
func (r *rig) inTurn() (turns chan<- turnOf) {
	all := make(chan turnOf, 10)
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		select {
		case turn := <-all:
			if turn.held != nil {
				close(turn.held)
				fake.Hold(r.broker, turn.may)
			}
			return refusal(req, wire.RequestTimedOut), nil, turn.refused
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
	failed := []answerOf{{0, wire.RequestTimedOut, -1}}
	for name, attempt := range map[string]func(*testing.T, *rig, chan<- turnOf) (end func()){
		"with a new record": func(t *testing.T, r *rig, turns chan<- turnOf) func() {
			c, req, turn := r.dial(t), produceRequest(9, 1, plain(0, "abc", 7)), turnOf{true, make(chan struct{}), make(chan struct{})}
			turns <- turn
			id := c.send(req)
			<-turn.held
			return func() {
				close(turn.may)
				expect(t, "all and a new one", answersOf(c.receive(req, id)), failed)
			}
		},
		// The client closes its connection while it still waits for the other partition.
		"taken back": func(t *testing.T, r *rig, turns chan<- turnOf) func() {
			c, turn := r.dial(t), turnOf{false, make(chan struct{}), make(chan struct{})}
			turns <- turnOf{refused: true}
			turns <- turn
			expect(t, "on another partition", c.produce(produceRequest(9, 1, plain(1, "xy", 7)))[0].code, wire.RequestTimedOut)
			before := r.Stats().Connections.Load()
			c.send(produceRequest(9, 1, plain(0, "ab", 7), plain(1, "x", 7)))
			<-turn.held
			c.conn.Close()
			return func() {
				close(turn.may)
				eventually(t, "its session ends", func() bool { return r.Stats().Connections.Load() == before+1 }) // two others have come
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			turns := r.inTurn()
			turns <- turnOf{refused: true}
			expect(t, "both", r.dial(t).produce(produceRequest(9, 1, plain(0, "ab", 7))), failed)
			end := attempt(t, r, turns)
			c, other := r.dial(t), r.dial(t)
			turns <- turnOf{refused: true}
			expect(t, "both again", other.produce(produceRequest(9, 1, plain(0, "ab", 7))), failed)
			part := turnOf{false, make(chan struct{}), make(chan struct{})}
			turns <- part
			req := produceRequest(9, 1, plain(0, "a", 7))
			id := c.send(req)
			<-part.held
			end()
			close(part.may)
			expect(t, "a part", answersOf(c.receive(req, id))[0].code, wire.None)
			expect(t, "the rest", other.produce(produceRequest(9, 1, plain(0, "b", 7)))[0].code, wire.None)
			expect(t, "log end", r.direct(t).end(0), 2)
		})
	}
}
