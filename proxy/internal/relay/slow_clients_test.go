package proxy

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/proxy/internal/relay"
	"github.com/oncegate/oncegate/test/tap"
	"github.com/oncegate/oncegate/test/wait"
)

// A client that closes its half of the connection and reads no answers must not block others.
func TestClientThatDoesNotReadBlocksNobody(t *testing.T) {
	t.Parallel()
	wait.Quick(t, "the answer to another client", time.Second, func() time.Duration {
		r := newRig(t)
		other := r.dial(t)
		expect(t, "before", other.produce(produceRequest(9, 1, plain(0, "x", 1))), []answerOf{{0, 0, 0}})
		c, req := r.dial(t), r.answerFetches(1<<20)
		c.conn.(*net.TCPConn).SetReadBuffer(4096)
		s := r.sessionOf(t, c)
		s.Socket.(*net.TCPConn).SetWriteBuffer(128 << 10)
		for range 20 {
			c.send(req)
		}
		eventually(t, "a write waits for the client", func() bool {
			return s.Written.Load() > max(128<<10, s.Taken.Load()) && peer.Sending(s.Socket)
		})
		if err := c.conn.(*net.TCPConn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the end is noticed", s.Client().Gone.Load)
		begun := time.Now()
		expect(t, "another client", other.produce(produceRequest(9, 1, plain(0, "y", 2))), []answerOf{{0, 0, 1}})
		defer c.conn.Close()
		return time.Since(begun)
	})
}

// A client that reads no answers must not keep memory that others wait for.
func TestClientThatDoesNotReadGivesMemoryBack(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) {
		c.MaxFrame, c.MemoryBudget, c.GiveUp, c.FrameTimeout = 300<<10, 300<<10, 300*time.Millisecond, time.Minute
	})
	batch := func(c *testClient, partition int32) *kmsg.ProduceRequest {
		req := produceRequest(9, -1, testBatch{partition: partition})
		req.Topics[0].Partitions[0].Records = bigBatch(c.producerID(), 200<<10)
		return req
	}
	c, other := r.dial(t), r.dial(t)
	mine, others := batch(c, 0), batch(other, 1)
	c.send(r.answerFetches(20 << 20))
	c.send(mine)
	eventually(t, "its batch takes memory", func() bool { return r.budget.Used() > 200<<10 })
	expect(t, "another client", other.produce(others), []answerOf{{1, 0, 0}})
}

// answerFetches returns a Fetch request that the broker answers with size bytes.
func (r *rig) answerFetches(size int) *kmsg.FetchRequest {
	r.broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		part := kmsg.NewFetchResponseTopicPartition()
		part.RecordBatches = make([]byte, size)
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: testTopic, Partitions: []kmsg.FetchResponseTopicPartition{part}}}
		return resp, nil, true
	})
	req := kmsg.NewPtrFetchRequest()
	req.Version = 11
	return req
}

// A client closes its half of the connection, and reads its answers after that. It has its
// success, so the next equal message must be stored.
func TestHalfClosedClientHasItsSuccess(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c, fetch, req := r.dial(t), r.answerFetches(400<<10), produceRequest(9, 1, plain(0, "a", 7))
	ids := []int32{c.send(fetch), c.send(req)}
	s := r.theSession(t)
	eventually(t, "the success is written, behind data that the client has no room for", func() bool {
		return countsOf(s).Told == 1
	})
	if err := c.conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the end is noticed", s.Client().Gone.Load)
	c.receive(fetch, ids[0])
	expect(t, "the success", answersOf(c.receive(req, ids[1])), []answerOf{{0, 0, 0}})
	expect(t, "the next equal message", r.dial(t).produce(req), []answerOf{{0, 0, 1}})
}

// The broker can't be reached for a while. Meanwhile a client gives up on an old value,
// connects again, and writes a newer one. The old value must not be stored behind it.
func TestOldValueIsNotStoredBehindANewerOne(t *testing.T) {
	t.Parallel()
	broker := newBroker(t)
	var down, seen atomic.Bool
	addr := listenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if down.Load() {
			if x.Key == kmsg.Produce {
				seen.Store(true)
			}
			x.Cut()
		}
		x.Pass()
	}))
	r := newRigBefore(t, broker, []string{addr})
	newer := r.dial(t) // to the broker's own address, which still works
	r.addr = r.Addr().String()
	c := r.dial(t)
	expect(t, "first", c.produce(produceRequest(9, 1, plain(0, "x", 1))), []answerOf{{0, 0, 0}})
	down.Store(true)
	c.send(produceRequest(9, 1, plain(0, "a", 2)))
	eventually(t, "the old value is on its way", seen.Load)
	r.logged(t, "the upstream connection broke")
	c.conn.Close()
	eventually(t, "the end is noticed", func() bool { return r.OpenCopies() == 1 })
	expect(t, "newer value", newer.produce(produceRequest(9, 1, plain(0, "b", 3))), []answerOf{{0, 0, 1}})
	down.Store(false)
	r.awaitSessions(t, 1)
	expect(t, "log end", newer.end(0), 2)
}

// gated is a listener whose connections write only while the gate is open.
type gated struct {
	net.Listener
	gate *sync.RWMutex
}

type gatedConn struct {
	net.Conn
	gate *sync.RWMutex
}

func (l gated) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return gatedConn{c, l.gate}, err
}

func (c gatedConn) Write(b []byte) (int, error) {
	c.gate.RLock()
	defer c.gate.RUnlock()
	return c.Conn.Write(b)
}

// An answer that is being written to a slow client keeps its memory.
func TestAnswerKeepsItsMemoryWhileItIsWritten(t *testing.T) {
	t.Parallel()
	broker := newBroker(t)
	var hold atomic.Bool
	release := make(chan struct{})
	addr := listenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		answer := x.Forward()
		if hold.Load() && x.Key == kmsg.Produce {
			<-release
		}
		x.Answer(answer)
	}))
	answer := sync.OnceFunc(func() { close(release) })
	defer answer()
	var gate sync.RWMutex
	r := newRigBefore(t, broker, []string{addr}, func(c *Config) {
		c.Network = func(addr string) (net.Listener, error) {
			l, err := net.Listen("tcp", addr)
			return gated{l, &gate}, err
		}
	})
	r.addr = r.Addr().String() // only the bootstrap address leads through the tap
	c := r.dial(t)
	pid := c.producerID()
	batch := func(first int32) *kmsg.ProduceRequest {
		return produceRequest(9, 1, testBatch{partition: 1, pid: pid, first: first, count: 1})
	}
	expect(t, "the first one", c.produce(batch(0))[0].code, 0)
	s := r.theSession(t)
	r.watchSessions() // what was answered so far is forgotten
	hold.Store(true)
	ids := []int32{c.send(batch(1)), c.send(batch(0))}
	eventually(t, "the retry has its answer", func() bool { return r.Stats().Duplicates.Load() == 1 })
	eventually(t, "both are in the queue", func() bool { return r.sum(func(s *session) int { return s.Counts().Queued }) == 2 })
	gate.Lock()
	open := sync.OnceFunc(gate.Unlock)
	defer open()
	answer()
	eventually(t, "both answers are being written", func() bool { return s.Written.Load() > s.Taken.Load() })
	r.watchSessions()
	ids = append(ids, c.send(produceRequest(9, 1, plain(0, "c", 7))), c.send(produceRequest(9, 1, plain(0, "d", 7))))
	eventually(t, "the next requests are read", func() bool { return r.Stats().Stamped.Load() > 0 })
	open()
	for _, id := range ids {
		expect(t, "answer", answersOf(c.receive(produceRequest(9, 1), id))[0].code, 0)
	}
}

// Producer ids that can't be used any more are not kept.
func TestUselessProducerIDsAreForgotten(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*testing.T, *rig){
		"another cluster": func(_ *testing.T, r *rig) { r.kafka.NoteCluster("another") },
		"topic made anew": func(t *testing.T, r *rig) {
			r.remakeTopic(t)
			r.kafka.Topics().Learn(testTopic, r.broker.TopicInfo(testTopic).TopicID)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			for i := range int64(5) {
				c := r.dial(t)
				expect(t, "answer", c.produce(produceRequest(9, 1, plain(0, "x", i)))[0].code, 0)
				c.conn.Close()
				eventually(t, "the session ends", func() bool { return r.Stats().Connections.Load() == 0 })
				change(t, r)
			}
			if n := len(r.producers.Sizes()); n > 1 {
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
	broker := newBroker(t)
	r := newJournaled(t, broker, t.TempDir(), func(c *Config) {
		c.Network = func(addr string) (net.Listener, error) {
			l, err := net.Listen("tcp", addr)
			return deafListener{l}, err
		}
	})
	c := r.dial(t)
	expect(t, "answer", c.produce(produceRequest(9, 1, plain(1, "w", 7)))[0].code, 0)
	c.conn.Close()
	eventually(t, "it is open", func() bool { return r.OpenCopies() == 1 })
	r.awaitSessions(t, 0)
	expect(t, "open after a restart", r.kill(t).OpenCopies(), 1)
}

// The broker closes a connection. Its client has not read its answers, sends nothing more, and
// does not close its side. The session must end all the same.
func TestClientThatStaysBehindIsDisconnected(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	wait.Quick(t, "the end of its session", 2*relay.PartingFor, func() time.Duration {
		c := r.dial(t)
		c.conn.(*net.TCPConn).SetReadBuffer(4096)
		c.send(r.answerFetches(1 << 20))
		eventually(t, "it is answered", func() bool { return r.sum(func(s *session) int { return int(s.Taken.Load()) }) > 1<<20-1 })
		r.breakUpstreams(0)
		begun := time.Now()
		eventually(t, "its session ends", func() bool { return r.Stats().Connections.Load() == 0 })
		return time.Since(begun)
	})
}

// The memory for a request with very many partitions is not kept for the next one.
func TestIdleConnectionHoldsLittle(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	pid, batches := c.producerID(), []testBatch(nil)
	for i := range int32(1000) {
		batches = append(batches, testBatch{partition: i, pid: pid, count: 1})
	}
	expect(t, "answers", len(c.produce(produceRequest(9, -1, batches...))), len(batches))
	eventually(t, "the request is let go", func() bool { return r.budget.Used() == 0 })
	if n := r.sum(func(s *session) int { return s.Counts().Spare }); n > 2*relay.KeptPartitions {
		t.Errorf("an idle connection keeps memory for %d batches", n)
	}
}

// A session that is killed while its broker is away does not count as given up.
func TestCutOffIsNotGivingUp(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	req := produceRequest(9, -1, testBatch{pid: c.producerID(), count: 1})
	release := make(chan struct{})
	defer close(release)
	held, s, nowhere := r.holdProduce(release), r.theSession(t), "127.0.0.1:1"
	c.send(req)
	<-held
	s.Client().Endpoint.Move(nowhere)
	r.breakUpstreams(0)
	eventually(t, "it tries again", func() bool { return r.Stats().Reconnects.Load() == 1 })
	s.Kill()
	eventually(t, "its session ends", func() bool { return r.Stats().Connections.Load() == 0 })
	expect(t, "times given up", r.Stats().GaveUp.Load(), 0)
}
