package nonidempotent_test

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/stats"
	"github.com/oncegate/oncegate/proxy/step/ask"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// A client sends a request for many partitions again. One question about the topic is enough.
func TestRetryForManyPartitions(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	var all []Batch
	for p := range int32(Partitions) {
		all = append(all, Plain(p, "a", 7))
	}
	r.HangUp(t, r.Dial(t), all...)
	var questions atomic.Int32
	r.Broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		if req.GetVersion() == ask.WithTopicIDs {
			questions.Add(1)
		}
		return nil, nil, false
	})
	c := r.Dial(t)
	for _, got := range c.Produce(ProduceRequest(9, 1, all...)) {
		Expect(t, "answer", got, Answer{got.Partition, 0, 0})
		Expect(t, "log end", c.End(got.Partition), 1)
	}
	if n := questions.Load(); n > 2 { // the first one is asked in each session
		t.Errorf("%d questions", n)
	}
}

// A client times out before it gets an answer, and sends the same records again. They are
// stored once, and the retry gets the offsets of the original, whatever timestamps it has.
func TestUnansweredRetry(t *testing.T) {
	t.Parallel()
	for name, again := range map[string]Batch{"same bytes": Plain(0, "ab", 7), "later timestamps": Plain(0, "ab", 8)} {
		t.Run(name, func(t *testing.T) {
			r := NewRig(t)
			r.TimeOut(t, r.Dial(t), Plain(0, "ab", 7))
			c := r.Dial(t)
			Expect(t, "retry", c.Produce(ProduceRequest(9, 1, again)), []Answer{{0, 0, 0}})
			Expect(t, "log end", c.End(0), 2)
			Expect(t, "records left out", r.Stats().RecordsLeftOut.Load(), 2)
			r.Stats().Clients.Each(func(_ string, c stats.ClientCounts) { Expect(t, "retries", c.Retries, 1) })
			Expect(t, "the same once more", c.Produce(ProduceRequest(9, 1, again)), []Answer{{0, 0, 2}})
		})
	}
}

// A retry may come at once over a connection that existed before. By then Oncegate must know
// that the other connection has ended, even if it hasn't read that yet.
func TestRetryOverAnOlderConnection(t *testing.T) {
	t.Parallel()
	release, held := make(chan struct{}), make(chan struct{})
	r, l := NewLyingRig(t, func([]byte, []byte) ([]byte, bool) {
		held <- struct{}{}
		<-release
		return nil, false
	})
	other := r.Dial(t)
	for i := range int64(50) {
		Expect(t, "before", other.Produce(ProduceRequest(9, 1, Plain(1, "x", 1)))[0].Code, 0)
		c := r.Dial(t)
		l.Once()
		c.Send(ProduceRequest(9, 1, Plain(0, "a", 7)))
		<-held
		// Close alone does nothing while a child process, which another test starts, holds the socket.
		c.Conn.(*net.TCPConn).CloseWrite()
		c.Conn.(*net.TCPConn).CloseRead()
		c.Conn.Close()
		id := other.Send(ProduceRequest(9, 1, Plain(0, "a", 7)))
		release <- struct{}{}
		Expect(t, "retry", AnswersOf(other.Receive(ProduceRequest(9, 1), id)), []Answer{{0, 0, i}})
	}
}

// A retry may hold more, fewer or other records than the original. Only the stored ones are
// left out.
func TestRegroupedRetry(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		retries []Batch
		offsets []int64 // minus their number if the records are not next to each other in the log
		end     int64
	}{
		"joined with new ones": {[]Batch{Plain(0, "abcd", 7)}, []int64{0}, 4},
		"split":                {[]Batch{Plain(0, "a", 7), Plain(0, "bc", 7)}, []int64{0, 1}, 3},
		"split anew":           {[]Batch{Plain(0, "a", 8), Plain(0, "b", 9), Plain(0, "cd", 9)}, []int64{0, 1, 2}, 4},
		"shifted":              {[]Batch{Plain(0, "zab", 7), Plain(0, "c", 7)}, []int64{-3, 2}, 4},
	} {
		t.Run(name, func(t *testing.T) {
			r := NewRig(t)
			r.TimeOut(t, r.Dial(t), Plain(0, "abc", 7))
			retry := r.Dial(t)
			for i, b := range c.retries {
				Expect(t, "answer", retry.Produce(ProduceRequest(9, 1, b)), []Answer{{0, 0, c.offsets[i]}})
			}
			Expect(t, "log end", retry.End(0), c.end)
		})
	}
}

// If the client has its success, equal records are new, however the connection ended and
// whatever timestamps they have.
func TestEqualMessagesAreStored(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(net.Conn){
		"closed": func(c net.Conn) { c.Close() },
		"reset":  func(c net.Conn) { c.(*net.TCPConn).SetLinger(0); c.Close() },
		"open":   func(net.Conn) {},
	} {
		t.Run(name, func(t *testing.T) {
			r := NewRig(t)
			for i := range int64(20) {
				c := r.Dial(t)
				for n, time := range []int64{-1, 7} { // no timestamp, and one that many messages may share
					Expect(t, "answer", c.Produce(ProduceRequest(9, 1, Plain(0, "aa", time))), []Answer{{0, 0, 4*i + 2*int64(n)}})
				}
				end(c.Conn)
			}
			Expect(t, "log end", r.Dial(t).End(0), 80)
		})
	}
}

// The client's machine has received the answer, but the client closes the connection without
// reading it. That counts as a success, so the next equal record is stored.
func TestUnreadAnswerCounts(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	c.Send(ProduceRequest(9, 1, Plain(0, "a", 7)))
	Eventually(t, "it is stored", func() bool { return r.Dial(t).End(0) == 1 })
	s := r.SessionOf(t, c)
	Eventually(t, "the answer is written", func() bool { return s.Taken.Load() > 0 })
	c.Conn.Close()
	c = r.Dial(t)
	Expect(t, "another", c.Produce(ProduceRequest(9, 1, Plain(0, "a", 7))), []Answer{{0, 0, 1}})
}

// Equal records of another client are new.
func TestClientsAreToldApart(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	r.HangUp(t, r.Dial(t), Plain(0, "ab", 7))
	other := r.Dial(t)
	other.Name = "another"
	Expect(t, "another client", other.Produce(ProduceRequest(9, 1, Plain(0, "ab", 7)))[0].Offset, 2)
	Expect(t, "the client itself", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "ab", 7)))[0].Offset, 0)
}

// Batches with and without a producer id, and those that want no answer, may share a
// connection or a request.
func TestStampedAndTrackedTogether(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	pid := c.ProducerID()
	for i := range int32(3) {
		got := c.Produce(ProduceRequest(9, 1, Batch{Partition: 0, PID: pid, First: i, Count: 1}, Plain(1, "xy", 7)))
		Expect(t, "answers", got, []Answer{{0, 0, int64(i)}, {1, 0, 2 * int64(i)}})
	}
	c.Send(ProduceRequest(9, 0, Plain(2, "x", 7)))
	Expect(t, "behind acks=0", c.Produce(ProduceRequest(9, 1, Plain(2, "y", 7)))[0].Offset, 1)
}

// A client that wants no answer may close its connection at once. Before its messages are
// forwarded, it may write over a new connection, or Oncegate may shut down. Everything that was sent
// must still be stored.
func TestNothingIsLostWithoutAcks(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]bool{"client comes back": false, "Oncegate stops": true} {
		t.Run(name, func(t *testing.T) {
			r := NewRig(t)
			const count = 200
			c := r.Dial(t)
			c.ProducerID()
			s := r.TheSession(t)
			var stopping sync.WaitGroup
			defer stopping.Wait()
			s.UplinkMu.Lock() // as if the broker were slow
			goOn := sync.OnceFunc(s.UplinkMu.Unlock)
			defer goOn()
			c.Send(ProduceRequest(9, 0, Plain(0, "x", 0)))
			Eventually(t, "the first one is read", func() bool { return r.Stats().Unprotected.Load() == 1 })
			for i := range int64(count - 1) {
				c.Send(ProduceRequest(9, 0, Plain(0, "x", i+1)))
			}
			c.Conn.Close()
			want := int64(count)
			if stop {
				stopping.Go(func() {
					if err := r.Shutdown(t.Context()); err != nil {
						t.Error(err)
					}
				})
				Eventually(t, "Oncegate drains", func() bool {
					return r.Common.Draining.Load()
				})
				s.Client().Conn.StopReading() // Shutdown is about to do that
			} else {
				Expect(t, "answer", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "x", count)))[0].Code, 0)
				want++
			}
			goOn()
			direct := r.Direct(t)
			Eventually(t, "all are stored", func() bool { return direct.End(0) == want })
		})
	}
}

// A refused batch does not harm the ones behind it.
func TestRefusedBatchDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	c.Produce(ProduceRequest(9, 1, Plain(0, "a", 1)))
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, 10), nil, true })
	var reqs []*kmsg.ProduceRequest
	var ids []int32
	for i := range int64(4) {
		reqs = append(reqs, ProduceRequest(9, 1, Plain(0, "b", i)))
		ids = append(ids, c.Send(reqs[i]))
	}
	for i, want := range []Answer{{0, 10, -1}, {0, 0, 1}, {0, 0, 2}, {0, 0, 3}} {
		Expect(t, fmt.Sprint("answer ", i), AnswersOf(c.Receive(reqs[i], ids[i])), []Answer{want})
	}
}

// The client gets an error. If it does not retry, nothing more is sent. If it does, the
// records are stored once, whether they were stored before or not.
func TestNothingIsSentAfterAnErrorUntilTheClientRetries(t *testing.T) {
	t.Parallel()
	for name, stored := range map[string]bool{"stored all the same": true, "not stored": false} {
		for _, code := range []int16{InDoubt, -1} {
			t.Run(fmt.Sprint(name, " ", code), func(t *testing.T) {
				InBubble(t, func(t *testing.T, b *Bubble) {
					r, l := b.NewLyingRig(WithCode(code))
					r.FailNext(l, code, stored)
					before := int64(0)
					c := r.Dial(t)
					if stored {
						before = 2
					}
					Expect(t, "answer", c.Produce(ProduceRequest(9, 1, Plain(0, "ab", 2))), []Answer{{0, code, -1}})
					time.Sleep(10 * time.Second)
					Expect(t, "log end", c.End(0), before)
					Expect(t, "retry", c.Produce(ProduceRequest(9, 1, Plain(0, "ab", 2))), []Answer{{0, 0, 0}})
					Expect(t, "log end", c.End(0), 2)
					Expect(t, "equal ones", c.Produce(ProduceRequest(9, 1, Plain(0, "ab", 2))), []Answer{{0, 0, 2}})
				})
			})
		}
	}
}

// A batch is stored but answered with an error. Its retry comes in two parts, and the first
// one gets an error, too. Every record must be stored once.
func TestErrorForAPartOfARetry(t *testing.T) {
	t.Parallel()
	r, l := NewLyingRig(t, func(_, answer []byte) ([]byte, bool) { return ErrorInstead(answer, InDoubt), false })
	c := r.Dial(t)
	for _, step := range []struct {
		values string
		code   int16
	}{{"ab", InDoubt}, {"a", InDoubt}, {"b", 0}, {"a", 0}} {
		if step.code != 0 {
			l.Once()
		}
		Expect(t, step.values, c.Produce(ProduceRequest(9, 1, Plain(0, step.values, Recent)))[0].Code, step.code)
	}
	Expect(t, "log end", c.End(0), 2)
}

// Nobody knows whether a batch is stored, and the retry groups its records differently. The
// old records must go into the old slot alone, and the new ones behind them.
func TestUnknownBatchIsRegrouped(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		retries []string
		offsets []int64
	}{
		"joined": {[]string{"abc"}, []int64{0}},
		"split":  {[]string{"a", "bc"}, []int64{0, 1}},
	} {
		for way := range 4 {
			stored, forgets := way&1 != 0, way&2 != 0
			t.Run(fmt.Sprint(name, " stored=", stored, " chain forgotten=", forgets), func(t *testing.T) {
				r := ErrorRig(t, InDoubt, stored)
				client := r.Dial(t)
				Expect(t, "answer", client.Produce(ProduceRequest(9, 1, Plain(0, "ab", 2))), []Answer{{0, InDoubt, -1}})
				if forgets {
					r.ForgetChains()
				}
				for i, again := range c.retries {
					Expect(t, again, client.Produce(ProduceRequest(9, 1, Plain(0, again, 3))), []Answer{{0, 0, c.offsets[i]}})
				}
				Expect(t, "log end", client.End(0), 3)
			})
		}
	}
}

// A batch is stored, and its connection breaks. Oncegate sends it again, and the broker
// refuses this copy, as it may after a restart. That says nothing about the first copy.
func TestRefusedCopy(t *testing.T) {
	t.Parallel()
	for name, code := range map[string]int16{"unknown topic": 3, "not leader": 6, "not enough replicas": 19} {
		t.Run(name, func(t *testing.T) {
			broker := NewBroker(t)
			cut := NewCutter(t, broker.ListenAddrs()[0])
			r := NewRigBefore(t, broker, []string{cut.Addr})
			r.BrokerAddr = r.Addr().String()
			c := r.Dial(t)
			Expect(t, "before", c.Produce(ProduceRequest(9, 1, Plain(0, "x", 1)))[0].Code, 0)
			copies := 0
			broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				broker.KeepControl()
				if copies++; copies != 2 {
					return nil, nil, false
				}
				return Refusal(req, code), nil, true
			})
			cut.NextAnswers(1)
			got := c.Produce(ProduceRequest(9, 1, Plain(0, "ab", Recent)))
			if code == wire.NotEnoughReplicas { // Oncegate hides the others
				Expect(t, "the copy may be stored", got[0].Code, wire.NotEnoughReplicasAfterAppend)
				got = c.Produce(ProduceRequest(9, 1, Plain(0, "ab", Recent)))
			}
			Expect(t, "answer", got, []Answer{{0, 0, 1}})
			Expect(t, "log end", c.End(0), 3)
		})
	}
}

// Oncegate has given up, and has closed the client's connection. The retry gets the
// original's offset.
func TestGivenUpBatch(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig(func(c *proxy.Config) { c.GiveUp = 300 * time.Millisecond })
		c := r.Dial(t)
		release := make(chan struct{})
		r.HoldProduce(release)
		req := ProduceRequest(9, 1, Plain(0, "ab", 7))
		c.Send(req)
		r.NeedMemory(t)
		c.MustBeClosed()
		close(release)
		retry := r.Dial(t)
		Expect(t, "retry", retry.Produce(ProduceRequest(9, 1, Plain(0, "ab", 9))), []Answer{{0, 0, 0}})
		Expect(t, "log end", retry.End(0), 2)
	})
}

// After a failover, the addresses lead to another cluster. Nothing that is known of the
// previous one may be used for it. All messages must be stored there.
func TestAnotherCluster(t *testing.T) {
	t.Parallel()
	port := FreePort(t)
	broker := ClusterAt(t, port, "blue")
	r := NewRigBefore(t, broker, broker.ListenAddrs())
	r.HangUp(t, r.Dial(t), Plain(0, "a", 7))
	for i := range int64(3) {
		Expect(t, "blue", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "b", i)))[0].Code, 0)
	}
	broker.Close()
	ClusterAt(t, port, "green")
	for i, letter := range []string{"a", "b", "c", "d"} {
		Eventually(t, letter+" is stored", func() bool {
			c := r.Dial(t)
			req := ProduceRequest(9, 1, Plain(0, letter, 7))
			if c.SendQuietly(req) != nil {
				return false
			}
			answer, err := ReadFrame(c.Conn)
			resp := req.ResponseKind()
			return err == nil && resp.ReadFrom(answer[5:]) == nil && AnswersOf(resp)[0].Code == 0
		})
		Expect(t, "log end", r.Dial(t).End(0), int64(i)+1)
	}
}

// Several programs with one client id send equal messages at the same time. None of them waits
// for another.
func TestEqualMessagesDoNotWait(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	release := make(chan struct{})
	r.HoldProduce(release)
	var clients []*Client
	var ids []int32
	for range 4 {
		c := r.Dial(t)
		clients, ids = append(clients, c), append(ids, c.Send(ProduceRequest(9, 1, Plain(0, "a", 7))))
	}
	Eventually(t, "all are forwarded", func() bool { return r.Stats().Stamped.Load() == 4 })
	close(release)
	for i, c := range clients {
		Expect(t, "answer", AnswersOf(c.Receive(ProduceRequest(9, 1), ids[i]))[0].Code, 0)
	}
	Expect(t, "log end", clients[0].End(0), 4)
}

// A client that asked for acks=1 may have a timeout that is too short for all in-sync
// replicas. Oncegate must raise it.
func TestRaisedAcksHaveTime(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	got := make(chan kmsg.ProduceRequest, 1)
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		got <- *req.(*kmsg.ProduceRequest)
		return nil, nil, false
	})
	req := ProduceRequest(9, 1, Plain(0, "a", 7))
	req.TimeoutMillis = 1
	Expect(t, "answer", c.Produce(req), []Answer{{0, 0, 0}})
	if sent := <-got; sent.Acks != -1 || sent.TimeoutMillis < 30_000 {
		t.Errorf("the broker got acks=%d and a timeout of %d ms", sent.Acks, sent.TimeoutMillis)
	}
}

// Oncegate's user may write to a topic but not read it. So Oncegate can't find out what a slot
// holds. The records must be stored, and the client must not have to wait.
func TestLogThatCannotBeRead(t *testing.T) {
	t.Parallel()
	r := ErrorRig(t, InDoubt, true)
	r.ForbidReading()
	c := r.Dial(t)
	Expect(t, "answer", c.Produce(ProduceRequest(9, 1, Plain(0, "ab", 2))), []Answer{{0, InDoubt, -1}})
	r.ForgetChains()
	Expect(t, "a part of it", c.Produce(ProduceRequest(9, 1, Plain(0, "b", 2))), []Answer{{0, 0, 2}})
	Expect(t, "something else", c.Produce(ProduceRequest(9, 1, Plain(0, "c", 2))), []Answer{{0, 0, 3}})
	r.Logged(t, "needs READ on the topic")
	r.SaidOnce(t, "forgotten some unacknowledged batches", "READ")
}

// The log can't be read for a moment, for example while its leader starts. The client gets a
// retriable error, and its records are stored once.
func TestLogThatIsAwayForAMoment(t *testing.T) {
	t.Parallel()
	r := ErrorRig(t, InDoubt, true)
	stopFailing := r.FailSearches()
	c := r.Dial(t)
	Expect(t, "answer", c.Produce(ProduceRequest(9, 1, Plain(0, "ab", 2))), []Answer{{0, InDoubt, -1}})
	r.ForgetChains()
	Expect(t, "a part of it", c.Produce(ProduceRequest(9, 1, Plain(0, "b", 2))), []Answer{{0, 7, -1}})
	stopFailing()
	Expect(t, "once more", c.Produce(ProduceRequest(9, 1, Plain(0, "b", 2))), []Answer{{0, 0, 1}})
	Expect(t, "log end", c.End(0), 2)
}

// All loopback addresses count as one host.
func TestLoopbackIsOneHost(t *testing.T) {
	t.Parallel()
	for addr, want := range map[string]string{"127.0.0.1": "loopback", "::1": "loopback", "127.0.0.9": "loopback", "10.0.0.7": "10.0.0.7"} {
		conn := remote{addr: &net.TCPAddr{IP: net.ParseIP(addr), Port: 1}}
		Expect(t, addr, peer.HostOf(conn), want)
	}
}

type remote struct {
	net.Conn
	addr net.Addr
}

func (r remote) RemoteAddr() net.Addr { return r.addr }

// A producer with acks=0 reads no answers. It must learn from a failed write that the broker
// has closed the connection.
func TestWritesFailWithoutAcks(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	Expect(t, "before", c.Produce(ProduceRequest(9, 1, Plain(0, "x", 1)))[0].Code, 0)
	r.Broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) { return nil, errors.New("not the leader"), true })
	req := ProduceRequest(9, 0, Plain(0, "a", 7))
	c.Send(req)
	c.MustBeClosed()
	c.SendQuietly(req)   // the answer is a reset
	peer.Last(c.Conn, 0) // waits until the request is acknowledged or refused
	if c.SendQuietly(req) == nil {
		t.Error("a write succeeded, though nobody forwards the request")
	}
}
