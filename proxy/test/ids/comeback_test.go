package ids_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/upstream"
)

// These tests are about an outage that outlasts a client's timeout for messages. The client then leaves each connection soon,
// and sends what has not expired over the next.

// comeback is a rig with dead letters, whose broker can be made slow, refusing or unreachable.
type comeback struct {
	*Rig
	writeTakes atomic.Int64 // in nanoseconds
	// refusal is the error for each write to Topic, and letterRefusal for each dead letter.
	refusal, letterRefusal atomic.Int32
	isDown                 atomic.Bool
}

func newComeback(b *Bubble) *comeback {
	r, broker := new(comeback), b.NewBroker(kfake.SeedTopics(1, deadTopic))
	broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		code := r.refusal.Load()
		if hasLetters(req) {
			code = r.letterRefusal.Load()
		}
		return Refusal(req, int16(code)), nil, code != 0
	})
	front := b.ListenBefore(broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if h, _ := wire.ParseRequestHeader(x.Request); x.Key == kmsg.Produce && string(h.ClientID) == "test" {
			time.Sleep(time.Duration(r.writeTakes.Load()))
		}
		if r.isDown.Load() {
			x.Cut()
		}
		x.Pass()
	}))
	up := upstream.Config{Brokers: broker.ListenAddrs(), Network: func(context.Context, string) (net.Conn, error) {
		if r.isDown.Load() {
			return nil, net.ErrClosed
		}
		return b.Dial(front)
	}}
	r.Rig = StartRig(b.T, up, broker, ByHeader, withDeadLetters, func(c *proxy.Config) { c.Network = b.Listen })
	r.Network = func(_ context.Context, addr string) (net.Conn, error) { return b.Dial(addr) }
	return r
}

// leave sends some batches one after the other, and closes the connection while the first is being written.
func (r *comeback) leave(t *testing.T, all ...Batch) {
	r.writeTakes.Store(int64(500 * time.Millisecond))
	c := r.Dial(t)
	for _, b := range all {
		c.Send(ProduceRequest(9, -1, b))
		time.Sleep(50 * time.Millisecond)
	}
	c.Conn.Close()
	synctest.Wait()
}

func TestARetryGetsNoLettersForWhatItsLeftAttemptHasFinished(t *testing.T) {
	t.Parallel()
	retry, later := messages(0, "bbcdd", "2 2 3 4 4"), messages(0, "bbcdd", "2 2 3 4 4")
	later.Timestamp++
	for name, c := range map[string]struct {
		client  string
		batch   Batch
		letters int64
	}{
		"the retry":      {"test", retry, 1},
		"later messages": {"test", later, 4},
		"another client": {"other", retry, 4},
		"other content":  {"test", messages(0, "bbXdd", "2 2 3 4 4"), 2},
	} {
		t.Run(name, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				r := newComeback(b)
				r.leave(t, messages(0, "abbc", "1 2 2 3"))
				time.Sleep(time.Second)
				Expect(t, "letters of the left attempt", lettersIn(r.Rig), 1)
				next := r.DialAs(t, r.BrokerAddr, c.client)
				Expect(t, "code", next.Produce(ProduceRequest(9, -1, c.batch))[0].Code, 0)
				Expect(t, "further letters", lettersIn(r.Rig)-1, c.letters)
				Expect(t, "code of a repeat", next.Produce(ProduceRequest(9, -1, c.batch))[0].Code, 0)
				Expect(t, "letters for the repeat", lettersIn(r.Rig)-1-c.letters, 5)
				Expect(t, "log", r.Direct(t).Values(), "abcd")
			})
		})
	}
}

// The broker is slow, but does not hang. Like Java without idempotence, the client sends its last batch again first.
func TestALeftAttemptIsFinishedInItsOrder(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := newComeback(b)
		first, second, third := messages(0, "ab", "1 2"), messages(0, "cd", "3 4"), messages(0, "ef", "5 6")
		r.leave(t, first, second, third)
		c := r.Dial(t)
		for _, retry := range []Batch{third, first, second} {
			Expect(t, "code", c.Produce(ProduceRequest(9, -1, retry))[0].Code, 0)
		}
		Expect(t, "log", r.Direct(t).Values(), "abcdef")
	})
}

// After an error, the writer passes errors on at once. A broker that is gone must not become an endless row of them.
func TestAFailingClientIsDisconnectedFromABrokerThatIsGone(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := newComeback(b)
		c := r.Dial(t)
		p := Idempotent{PID: c.ProducerID()}
		Expect(t, "before", c.Produce(ProduceRequest(9, -1, p.Batch(0, "a")))[0].Code, 0)
		req := ProduceRequest(9, -1, p.Batch(1, "b"))
		r.refusal.Store(int32(wire.NotEnoughReplicas))
		Expect(t, "the broker's error", c.Produce(req)[0].Code, wire.NotEnoughReplicas)
		r.isDown.Store(true)
		r.BreakUpstreams(0)
		synctest.Wait() // a write that was in flight at the break would get one more error
		c.Send(req)
		c.MustBeClosed()

		r.refusal.Store(0)
		r.isDown.Store(false)
		Expect(t, "afterwards", r.Dial(t).Produce(req)[0].Code, 0)
		Expect(t, "log", r.Direct(t).Values(), "ab")
	})
}

// librdkafka's idempotent producer survives only 25 of the errors that it counts. It retries once a second.
func TestALongRefusalDoesNotUseUpAnIdempotentProducersRetries(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := newComeback(b)
		r.letterRefusal.Store(int32(wire.TopicAuthorizationFailed))
		idempotent, plain := r.Dial(t), r.Dial(t)
		batches := map[*Client]Batch{idempotent: Idempotent{PID: idempotent.ProducerID()}.Batch(0, "aa"), plain: messages(1, "bb", "2 2")}
		codes := map[*Client]map[int16]int{idempotent: {}, plain: {}}
		for range 40 {
			for c, batch := range batches {
				c.Conn.SetDeadline(time.Time{})
				codes[c][c.Produce(ProduceRequest(9, -1, batch))[0].Code]++
			}
			time.Sleep(time.Second)
		}
		counted := codes[idempotent][wire.RequestTimedOut]
		if counted == 0 || counted > 11 || counted+codes[idempotent][wire.LeaderNotAvailable] != 40 {
			t.Errorf("the idempotent producer's errors: %v", codes[idempotent])
		}
		Expect(t, "the other's errors", codes[plain], map[int16]int{wire.RequestTimedOut: 40})
		r.letterRefusal.Store(0)
		Expect(t, "afterwards", idempotent.Produce(ProduceRequest(9, -1, batches[idempotent]))[0].Code, 0)
		Expect(t, "log", r.Direct(t).Values(), "a")
	})
}
