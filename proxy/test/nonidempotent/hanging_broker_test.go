package nonidempotent_test

import (
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// hanging is a broker that can be made to hang. Like Kafka, it reads one request of a connection after the
// other, until it can't write an answer.
type hanging struct {
	*Rig
	front   string // its own address
	hangs   atomic.Bool
	resumed chan struct{}
	stores  atomic.Int32 // connections that have brought a batch while it hung, and are still served
}

// newHanging returns a broker that leaves all requests unanswered while it hangs, or only Produce requests.
func newHanging(t *testing.T, onlyProduce bool) *hanging {
	h := &hanging{resumed: make(chan struct{})}
	broker := NewBroker(t)
	h.front = ListenBefore(t, broker.ListenAddrs()[0], func(client, server net.Conn) {
		stores := false
		tap.EachRequest(func(x *tap.Exchange) {
			if h.hangs.Load() && (x.Key == kmsg.Produce || !onlyProduce) {
				if x.Key == kmsg.Produce && !stores {
					stores = true
					h.stores.Add(1)
				}
				select {
				case <-h.resumed:
				case <-t.Context().Done():
				}
			}
			x.Pass()
		})(client, server)
		if stores {
			h.stores.Add(-1)
		}
	})
	h.Rig = NewRigBefore(t, broker, []string{h.front})
	h.BrokerAddr = h.Addr().String() // only the bootstrap address leads through the tap
	return h
}

// leaving is a client that sends a backlog of so many requests, and does not wait for their answers.
type leaving struct {
	requests   int
	acks       int16
	idempotent bool
	equal      bool
	end        func(net.Conn)
}

// warmUp is how many messages a client has written before the broker hangs.
const warmUp = 2

// writer returns a function that makes a client's next request for a partition.
func (l leaving) writer(c *Client, partition int32) func(value rune) *kmsg.ProduceRequest {
	b := Plain(partition, "", 7)
	if l.idempotent {
		b.PID, b.Epoch = c.ProducerID(), 0
	}
	return func(value rune) *kmsg.ProduceRequest {
		if l.idempotent {
			b.First++
		}
		if l.equal {
			value = 'a'
		}
		b.Values = string(value)
		return ProduceRequest(9, l.acks, b)
	}
}

// stored returns how much of the backlog is stored without Oncegate and with it. The broker goes on once resume is true.
func (l leaving) stored(t *testing.T, h *hanging, resume func(*Session) bool) (twin, ours int64) {
	clients := []*Client{h.DialAs(t, h.front, "twin"), h.Dial(t)}
	next := []func(rune) *kmsg.ProduceRequest{l.writer(clients[0], 0), l.writer(clients[1], 1)}
	for n := range warmUp {
		for i, c := range clients {
			Expect(t, "error code", c.Produce(next[i](rune('A' + n)))[0].Code, 0)
		}
	}
	s := h.TheSession(t)
	h.hangs.Store(true)
	for n := range l.requests {
		for i, c := range clients {
			c.Send(next[i](rune('a' + n)))
		}
		Eventually(t, "the first requests go one by one", func() bool {
			s.Client().Conn.Lock()
			defer s.Client().Conn.Unlock()
			return s.Counts().Queued >= min(n+1, dedup.MaxInFlight)
		})
	}
	Eventually(t, "the broker has a batch of each", func() bool { return h.stores.Load() == 2 })
	for _, c := range clients {
		l.end(c.Conn)
	}
	Eventually(t, "the broker may go on", func() bool { return resume(s) })
	close(h.resumed)
	h.AwaitSessions(t, 0)
	Eventually(t, "the broker is done", func() bool { return h.stores.Load() == 0 })
	return h.Direct(t).End(0) - warmUp, h.Direct(t).End(1) - warmUp
}

func closeAll(c net.Conn)  { c.Close() }
func closeHalf(c net.Conn) { c.(*net.TCPConn).CloseWrite() }

// after returns a condition that is true once so much time has passed since it was first asked.
func after(d time.Duration) func(*Session) bool {
	first := sync.OnceValue(time.Now)
	return func(*Session) bool { return time.Since(first()) > d }
}

// longHang is longer than the times after which Oncegate looks at a silent broker or client.
const longHang = 6 * time.Second

// Kafka drops most of a closed connection's requests. Oncegate can't tell whether Kafka alone would have had
// such a backlog, so it must store them all: a duplicate is better than a loss.
func TestClosedWhileTheBrokerHangs_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	for name, c := range map[string]struct {
		leaving
		alone int64
	}{
		"no producer id": {leaving{requests: 20, acks: -1, end: closeAll}, 2},
		"acks=1":         {leaving{requests: 20, acks: 1, end: closeAll}, 2},
		"idempotent":     {leaving{requests: 5, acks: -1, idempotent: true, end: closeAll}, 2},
		"half closed":    {leaving{requests: 20, acks: -1, end: closeHalf}, 20},
		"equal messages": {leaving{requests: 20, acks: -1, equal: true, end: closeAll}, 2},
		"reset":          {leaving{requests: 20, acks: -1, end: peer.Reset}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			twin, ours := c.stored(t, newHanging(t, false), after(longHang))
			Expect(t, "stored by Kafka alone", twin, c.alone)
			Expect(t, "stored through Oncegate", ours, int64(c.requests))
		})
	}
}

// With acks=1, Kafka alone would not have waited for the replicas, and would have stored all.
func TestClosedWhileReplicasLag_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	_, ours := leaving{requests: 20, acks: 1, end: closeAll}.stored(t, newHanging(t, true), after(longHang))
	Expect(t, "stored", ours, 20)
}

// A message is no retry of an equal one that was sent just before it, even if the program has exited since.
func TestEqualMessagesBeforeAnEndAreStored(t *testing.T) {
	t.Parallel()
	ended := func(s *Session) bool { return s.Client().MissesRecorded.Load() }
	twin, ours := leaving{requests: 20, acks: 1, equal: true, end: closeHalf}.stored(t, newHanging(t, true), ended)
	Expect(t, "stored by Kafka alone", twin, 20)
	Expect(t, "stored through Oncegate", ours, 20)
}

// The broker hangs before Oncegate has a connection to it for the client.
func TestClosedBeforeTheBrokerIsReached_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	h := newHanging(t, false)
	h.hangs.Store(true)
	c := h.Dial(t)
	for _, value := range "abcdefghij" {
		c.Send(ProduceRequest(9, -1, Plain(0, string(value), 7)))
	}
	c.Conn.Close()
	time.Sleep(longHang)
	close(h.resumed)
	h.AwaitSessions(t, 0)
	Expect(t, "log", h.Direct(t).Values(), "abcdefghij")
}

// unwritable is a connection whose client has exited.
type unwritable struct{ net.Conn }

func (unwritable) Write([]byte) (int, error) { return 0, syscall.EPIPE }

type unwritableListener struct{ net.Listener }

func (l unwritableListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return unwritable{c}, err
}

// An answer can't be written while requests are still unread. The broker is not to blame for that backlog.
func TestBacklogOutlivesAFailedAnswer(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) {
		c.Network = func(addr string) (net.Listener, error) {
			l, err := net.Listen("tcp", addr)
			return unwritableListener{l}, err
		}
	})
	c := r.Dial(t)
	c.Send(ProduceRequest(9, 1, Plain(0, "a", 7)))
	Eventually(t, "its answer has failed", func() bool { return r.OpenCopies() == 1 })
	c.Send(ProduceRequest(9, 1, Plain(0, "b", 7)))
	c.Conn.Close()
	r.AwaitSessions(t, 0)
	Expect(t, "log", r.Direct(t).Values(), "ab")
}
