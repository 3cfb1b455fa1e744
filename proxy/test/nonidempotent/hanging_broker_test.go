package proxy

import (
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/proxy/internal/produce/ownids"
	"github.com/oncegate/oncegate/test/tap"
)

// hanging is a broker that can be made to hang. Like Kafka, it reads one request of a connection after the
// other, until it can't write an answer.
type hanging struct {
	*rig
	front   string // its own address
	hangs   atomic.Bool
	resumed chan struct{}
	stores  atomic.Int32 // connections that have brought a batch while it hung, and are still served
}

// newHanging returns a broker that leaves all requests unanswered while it hangs, or only Produce requests.
func newHanging(t *testing.T, onlyProduce bool) *hanging {
	h := &hanging{resumed: make(chan struct{})}
	broker := newBroker(t)
	h.front = listenBefore(t, broker.ListenAddrs()[0], func(client, server net.Conn) {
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
	h.rig = newRigBefore(t, broker, []string{h.front})
	h.addr = h.Addr().String() // only the bootstrap address leads through the tap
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
func (l leaving) writer(c *testClient, partition int32) func(value rune) *kmsg.ProduceRequest {
	b := plain(partition, "", 7)
	if l.idempotent {
		b.pid, b.epoch = c.producerID(), 0
	}
	return func(value rune) *kmsg.ProduceRequest {
		if l.idempotent {
			b.first++
		}
		if l.equal {
			value = 'a'
		}
		b.values = string(value)
		return produceRequest(9, l.acks, b)
	}
}

// stored returns how much of the backlog is stored without Oncegate and with it. The broker goes on once resume is true.
func (l leaving) stored(t *testing.T, h *hanging, resume func(*session) bool) (twin, ours int64) {
	clients := []*testClient{h.dialAs(t, h.front, "twin"), h.dial(t)}
	next := []func(rune) *kmsg.ProduceRequest{l.writer(clients[0], 0), l.writer(clients[1], 1)}
	for n := range warmUp {
		for i, c := range clients {
			expect(t, "error code", c.produce(next[i](rune('A' + n)))[0].code, 0)
		}
	}
	s := h.theSession(t)
	h.hangs.Store(true)
	for n := range l.requests {
		for i, c := range clients {
			c.send(next[i](rune('a' + n)))
		}
		eventually(t, "the first requests go one by one", func() bool { return countsOf(s).Queued == min(n+1, ownids.Most) })
	}
	eventually(t, "the broker has a batch of each", func() bool { return h.stores.Load() == 2 })
	for _, c := range clients {
		l.end(c.conn)
	}
	eventually(t, "the broker may go on", func() bool { return resume(s) })
	close(h.resumed)
	h.awaitSessions(t, 0)
	eventually(t, "the broker is done", func() bool { return h.stores.Load() == 0 })
	return h.direct(t).end(0) - warmUp, h.direct(t).end(1) - warmUp
}

func closeAll(c net.Conn)  { c.Close() }
func closeHalf(c net.Conn) { c.(*net.TCPConn).CloseWrite() }

// after returns a condition that is true once so much time has passed since it was first asked.
func after(d time.Duration) func(*session) bool {
	first := sync.OnceValue(time.Now)
	return func(*session) bool { return time.Since(first()) > d }
}

// longHang is long enough for Oncegate to find out that a broker hangs.
const longHang = 6 * time.Second

// Kafka drops most of a closed connection's requests. The program may send them again, so Oncegate must
// not store more of them, and no fewer.
func TestClosedWhileTheBrokerHangs(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		leaving
		want int64
	}{
		"no producer id": {leaving{requests: 20, acks: -1, end: closeAll}, 2},
		"equal messages": {leaving{requests: 20, acks: -1, equal: true, end: closeAll}, 2},
		"acks=1":         {leaving{requests: 20, acks: 1, end: closeAll}, 2},
		"idempotent":     {leaving{requests: 5, acks: -1, idempotent: true, end: closeAll}, 2},
		"reset":          {leaving{requests: 20, acks: -1, end: peer.Reset}, 1},
		"half closed":    {leaving{requests: 20, acks: -1, end: closeHalf}, 20},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			twin, ours := c.stored(t, newHanging(t, false), after(longHang))
			expect(t, "stored by Kafka alone", twin, c.want)
			expect(t, "stored through Oncegate", ours, c.want)
		})
	}
}

// With acks=1, Kafka alone would not have waited for the replicas, and would have stored all.
func TestClosedWhileReplicasLag(t *testing.T) {
	t.Parallel()
	_, ours := leaving{requests: 20, acks: 1, end: closeAll}.stored(t, newHanging(t, true), after(longHang))
	expect(t, "stored", ours, 20)
}

// A message is no retry of an equal one that was sent just before it, even if the program has exited since.
func TestEqualMessagesBeforeAnEndAreStored(t *testing.T) {
	t.Parallel()
	ended := func(s *session) bool { return s.Client().Ended.Load() }
	twin, ours := leaving{requests: 20, acks: 1, equal: true, end: closeHalf}.stored(t, newHanging(t, true), ended)
	expect(t, "stored by Kafka alone", twin, 20)
	expect(t, "stored through Oncegate", ours, 20)
}

// The broker hangs before Oncegate has a connection to it for the client.
func TestClosedBeforeTheBrokerIsReached(t *testing.T) {
	t.Parallel()
	h := newHanging(t, false)
	h.hangs.Store(true)
	c := h.dial(t)
	for _, value := range "abcdefghij" {
		c.send(produceRequest(9, -1, plain(0, string(value), 7)))
	}
	c.conn.Close()
	time.Sleep(longHang)
	close(h.resumed)
	h.awaitSessions(t, 0)
	expect(t, "log", h.direct(t).values(), "ab")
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
	r := newRig(t, func(c *Config) {
		c.Network = func(addr string) (net.Listener, error) {
			l, err := net.Listen("tcp", addr)
			return unwritableListener{l}, err
		}
	})
	c := r.dial(t)
	c.send(produceRequest(9, 1, plain(0, "a", 7)))
	eventually(t, "its answer has failed", func() bool { return r.OpenCopies() == 1 })
	c.send(produceRequest(9, 1, plain(0, "b", 7)))
	c.conn.Close()
	r.awaitSessions(t, 0)
	expect(t, "log", r.direct(t).values(), "ab")
}
