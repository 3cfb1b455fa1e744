package relay_test

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/conn/relay"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/test/kit/wait"
	"github.com/oncegate/oncegate/upstream"
)

// A client that closes its half of the connection and reads no answers must not block others.
func TestClientThatDoesNotReadBlocksNobody(t *testing.T) {
	t.Parallel()
	wait.Quick(t, "the answer to another client", time.Second, func() time.Duration {
		r := NewRig(t)
		other := r.Dial(t)
		Expect(t, "before", other.Produce(ProduceRequest(9, 1, Plain(0, "x", 1))), []Answer{{0, 0, 0}})
		c, req := r.Dial(t), r.AnswerFetches(1<<20)
		c.Conn.(*net.TCPConn).SetReadBuffer(4096)
		s := r.SessionOf(t, c)
		s.Socket.(*net.TCPConn).SetWriteBuffer(128 << 10)
		for range 20 {
			c.Send(req)
		}
		Eventually(t, "a write waits for the client", func() bool {
			return s.Written.Load() > max(128<<10, s.Taken.Load()) && peer.Sending(s.Socket)
		})
		if err := c.Conn.(*net.TCPConn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		Eventually(t, "the end is noticed", s.Client().Disconnected.Load)
		begun := time.Now()
		Expect(t, "another client", other.Produce(ProduceRequest(9, 1, Plain(0, "y", 2))), []Answer{{0, 0, 1}})
		defer c.Conn.Close()
		return time.Since(begun)
	})
}

// A client that reads no answers must not keep memory that others wait for.
func TestClientThatDoesNotReadGivesMemoryBack(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) {
		c.MaxFrame, c.MemoryBudget, c.GiveUp, c.FrameTimeout = 300<<10, 300<<10, 300*time.Millisecond, time.Minute
	})
	batch := func(c *Client, partition int32) *kmsg.ProduceRequest {
		req := ProduceRequest(9, -1, Batch{Partition: partition})
		req.Topics[0].Partitions[0].Records = BigBatch(c.ProducerID(), 200<<10)
		return req
	}
	c, other := r.Dial(t), r.Dial(t)
	mine, others := batch(c, 0), batch(other, 1)
	c.Send(r.AnswerFetches(20 << 20))
	c.Send(mine)
	Eventually(t, "its batch takes memory", func() bool { return r.Memory.Used() > 200<<10 })
	Expect(t, "another client", other.Produce(others), []Answer{{1, 0, 0}})
}

// A client closes its half of the connection, and reads its answers after that. It has its
// success, so the next equal message must be stored.
func TestHalfClosedClientHasItsSuccess(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c, fetch, req := r.Dial(t), r.AnswerFetches(400<<10), ProduceRequest(9, 1, Plain(0, "a", 7))
	ids := []int32{c.Send(fetch), c.Send(req)}
	s := r.TheSession(t)
	Eventually(t, "the success is written, behind data that the client has no room for", func() bool {
		return s.Unconfirmed() == 1
	})
	if err := c.Conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	Eventually(t, "the end is noticed", s.Client().Disconnected.Load)
	c.Receive(fetch, ids[0])
	Expect(t, "the success", AnswersOf(c.Receive(req, ids[1])), []Answer{{0, 0, 0}})
	Expect(t, "the next equal message", r.Dial(t).Produce(req), []Answer{{0, 0, 1}})
}

// A client's connection to the broker breaks, and no new one can be made for a while. The client gives up on an old value,
// and writes a newer one over a connection that still works. The old value must not be stored behind it.
func TestOldValueIsNotStoredBehindANewerOne(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	var cutsNext, isDown atomic.Bool
	var refused atomic.Int32
	addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if x.Key == kmsg.Produce && cutsNext.Swap(false) {
			isDown.Store(true)
			x.Cut()
		}
		x.Pass()
	}))
	// The writer would find the broker's own address. So each address leads to the tap.
	network := func(ctx context.Context, _ string) (net.Conn, error) {
		if isDown.Load() {
			refused.Add(1)
			return nil, syscall.ECONNREFUSED
		}
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	r := StartRig(t, upstream.Config{Brokers: broker.ListenAddrs(), Network: network}, broker)
	r.Network = nil
	c, newer := r.Dial(t), r.Dial(t)
	Expect(t, "first", c.Produce(ProduceRequest(9, 1, Plain(0, "x", 1))), []Answer{{0, 0, 0}})
	Expect(t, "another partition", newer.Produce(ProduceRequest(9, 1, Plain(1, "y", 1))), []Answer{{1, 0, 0}})

	cutsNext.Store(true)
	c.Send(ProduceRequest(9, 1, Plain(0, "a", 2)))
	Eventually(t, "the writer has tried again and again", func() bool { return refused.Load() >= 3 })
	Expect(t, "log while the broker is out of reach", r.Direct(t).Values(), "x")
	c.Conn.Close()
	Eventually(t, "the end is noticed", func() bool { return r.OpenCopies() == 1 })
	Expect(t, "newer value", newer.Produce(ProduceRequest(9, 1, Plain(0, "b", 3)))[0].Code, 0)
	isDown.Store(false)
	r.AwaitSessions(t, 1)
	Expect(t, "log", newer.Values(), "xab")
}

// gated is a listener whose connections write only while the gate is open.
type gated struct {
	net.Listener
	gate    *sync.RWMutex
	reading *atomic.Int32 // how many connections are in Read
}

type gatedConn struct {
	net.Conn
	gate    *sync.RWMutex
	reading *atomic.Int32
}

func (l gated) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return gatedConn{c, l.gate, l.reading}, err
}

func (c gatedConn) Read(b []byte) (int, error) {
	c.reading.Add(1)
	defer c.reading.Add(-1)
	return c.Conn.Read(b)
}

func (c gatedConn) Write(b []byte) (int, error) {
	c.gate.RLock()
	defer c.gate.RUnlock()
	return c.Conn.Write(b)
}

// An answer that is being written to a slow client keeps its memory.
func TestAnswerKeepsItsMemoryWhileItIsWritten(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	var hold atomic.Bool
	release := make(chan struct{})
	addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		response := x.Forward()
		if hold.Load() && x.Key == kmsg.Produce {
			<-release
		}
		x.Answer(response)
	}))
	response := sync.OnceFunc(func() { close(release) })
	defer response()
	var gate sync.RWMutex
	var reading atomic.Int32
	r := NewRigBefore(t, broker, []string{addr}, func(c *proxy.Config) {
		c.Network = func(addr string) (net.Listener, error) {
			l, err := net.Listen("tcp", addr)
			return gated{l, &gate, &reading}, err
		}
	})
	r.BrokerAddr = r.Addr().String() // only the bootstrap address leads through the tap
	c := r.Dial(t)
	pid := c.ProducerID()
	batch := func(first int32) *kmsg.ProduceRequest {
		return ProduceRequest(9, 1, Batch{Partition: 1, PID: pid, First: first, Count: 1})
	}
	Expect(t, "the first one", c.Produce(batch(0))[0].Code, 0)
	s := r.TheSession(t)
	r.WatchSessions() // what was answered so far is forgotten
	hold.Store(true)
	ids := []int32{c.Send(batch(1)), c.Send(batch(0))}
	Eventually(t, "the retry has its answer", func() bool { return r.Stats().Duplicates.Load() == 1 })
	Eventually(t, "both are in the queue", func() bool { return r.Sum(func(s *Session) int { return s.Counts().Queued }) == 2 })
	// Otherwise the goroutine that reads the requests could be the one that writes, and it would read no more.
	Eventually(t, "Oncegate waits for the next request", func() bool { return reading.Load() > 0 })
	gate.Lock()
	open := sync.OnceFunc(gate.Unlock)
	defer open()
	response()
	Eventually(t, "both answers are being written", func() bool { return s.Written.Load() > s.Taken.Load() })
	r.WatchSessions()
	ids = append(ids, c.Send(ProduceRequest(9, 1, Plain(0, "c", 7))), c.Send(ProduceRequest(9, 1, Plain(0, "d", 7))))
	Eventually(t, "the next requests are read", func() bool { return r.Stats().Stamped.Load() > 0 })
	open()
	for _, id := range ids {
		Expect(t, "answer", AnswersOf(c.Receive(ProduceRequest(9, 1), id))[0].Code, 0)
	}
}

// Producer ids that can't be used any more are not kept.
func TestUselessProducerIDsAreForgotten(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*testing.T, *Rig){
		"another cluster": func(_ *testing.T, r *Rig) { r.Kafka.NoteCluster("another") },
		"topic made anew": func(t *testing.T, r *Rig) {
			r.RemakeTopic(t)
			r.Kafka.Topics().Learn(Topic, r.Broker.TopicInfo(Topic).TopicID)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := NewRig(t)
			for i := range int64(5) {
				c := r.Dial(t)
				Expect(t, "answer", c.Produce(ProduceRequest(9, 1, Plain(0, "x", i)))[0].Code, 0)
				c.Conn.Close()
				Eventually(t, "the session ends", func() bool { return r.Stats().Connections.Load() == 0 })
				change(t, r)
			}
			if n := r.FreeProducers(); n > 1 {
				t.Errorf("%d producer ids are kept, of which one can be used", n)
			}
		})
	}
}

// deaf is a connection whose peer has acknowledged nothing.
type deaf struct{ net.Conn }

func (deaf) Unacknowledged() int { return 1 << 30 }
func (deaf) PeerClosed() bool    { return false }

type deafListener struct{ net.Listener }

func (l deafListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return deaf{c}, err
}

// A success was written, and the client closed its connection before it arrived. After a
// restart, the journal must still know that the batch is open.
func TestUnreadSuccessOutlivesARestart(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	r := NewJournaled(t, broker, t.TempDir(), func(c *proxy.Config) {
		c.Network = func(addr string) (net.Listener, error) {
			l, err := net.Listen("tcp", addr)
			return deafListener{l}, err
		}
	})
	c := r.Dial(t)
	Expect(t, "answer", c.Produce(ProduceRequest(9, 1, Plain(1, "w", 7)))[0].Code, 0)
	c.Conn.Close()
	Eventually(t, "it is open", func() bool { return r.OpenCopies() == 1 })
	r.AwaitSessions(t, 0)
	Expect(t, "open after a restart", r.Kill(t).OpenCopies(), 1)
}

// The broker closes a connection. Its client has not read its answers, sends nothing more, and
// does not close its side. The session must end all the same.
func TestClientThatStaysBehindIsDisconnected(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	wait.Quick(t, "the end of its session", 2*relay.HalfCloseTimeout, func() time.Duration {
		c := r.Dial(t)
		c.Conn.(*net.TCPConn).SetReadBuffer(4096)
		c.Send(r.AnswerFetches(1 << 20))
		Eventually(t, "it is answered", func() bool { return r.Sum(func(s *Session) int { return int(s.Taken.Load()) }) > 1<<20-1 })
		r.BreakUpstreams(0)
		begun := time.Now()
		Eventually(t, "its session ends", func() bool { return r.Stats().Connections.Load() == 0 })
		return time.Since(begun)
	})
}

// The memory for a request with very many partitions is not kept for the next one.
func TestIdleConnectionHoldsLittle(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	pid, batches := c.ProducerID(), []Batch(nil)
	for i := range int32(1000) {
		batches = append(batches, Batch{Partition: i, PID: pid, Count: 1})
	}
	Expect(t, "answers", len(c.Produce(ProduceRequest(9, -1, batches...))), len(batches))
	Eventually(t, "the request is let go", func() bool { return r.Memory.Used() == 0 })
	if n := r.Sum(func(s *Session) int { return s.KeptBatches() }); n > 2*relay.KeptPartitions {
		t.Errorf("an idle connection keeps memory for %d batches", n)
	}
}

// A session that is killed while its broker is away does not count as given up.
func TestCutOffIsNotGivingUp(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	req := ProduceRequest(9, -1, Batch{PID: c.ProducerID(), Count: 1})
	release := make(chan struct{})
	defer close(release)
	held, s, nowhere := r.HoldProduce(release), r.TheSession(t), "127.0.0.1:1"
	c.Send(req)
	<-held
	s.Client().Endpoint.Move(nowhere)
	r.BreakUpstreams(0)
	Eventually(t, "it tries again", func() bool { return r.Stats().Reconnects.Load() == 1 })
	s.Kill()
	Eventually(t, "its session ends", func() bool { return r.Stats().Connections.Load() == 0 })
	Expect(t, "times given up", r.Stats().GaveUp.Load(), 0)
}
