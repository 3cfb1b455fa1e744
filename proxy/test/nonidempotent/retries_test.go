package proxy

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/stats"
	"github.com/oncegate/oncegate/test/tier"
)

// hangUp sends batches and closes the client's connection before they are answered. It returns
// once Oncegate has the broker's answer.
func (r *rig) hangUp(t *testing.T, c *testClient, batches ...testBatch) {
	t.Helper()
	sessions := func() int { return r.sum(func(*session) int { return 1 }) }
	before, open := r.Stats().Stamped.Load(), r.OpenCopies()
	release := make(chan struct{})
	r.holdProduce(release)
	c.send(produceRequest(9, 1, batches...))
	eventually(t, "the request is forwarded", func() bool { return r.Stats().Stamped.Load() == before+uint64(len(batches)) })
	all := sessions()
	c.conn.Close()
	eventually(t, "the end is noticed", func() bool { return r.OpenCopies() == open+len(batches) })
	close(release)
	eventually(t, "the broker has answered", func() bool { return sessions() < all })
}

// A client sends a request for many partitions again. One question about the topic is enough.
func TestRetryForManyPartitions(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	var all []testBatch
	for p := range int32(testPartitions) {
		all = append(all, plain(p, "a", 7))
	}
	r.hangUp(t, r.dial(t), all...)
	var questions atomic.Int32
	r.broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		if req.GetVersion() == ask.WithTopicIDs {
			questions.Add(1)
		}
		return nil, nil, false
	})
	c := r.dial(t)
	for _, got := range c.produce(produceRequest(9, 1, all...)) {
		expect(t, "answer", got, answerOf{got.partition, 0, 0})
		expect(t, "log end", c.end(got.partition), 1)
	}
	if n := questions.Load(); n > 2 { // the first one is asked in each session
		t.Errorf("%d questions", n)
	}
}

// A client disconnects before it gets an answer, and sends the same records again. They are
// stored once, and the retry gets the offsets of the original, whatever timestamps it has.
func TestUnansweredRetry(t *testing.T) {
	t.Parallel()
	for name, again := range map[string]testBatch{"same bytes": plain(0, "ab", 7), "later timestamps": plain(0, "ab", 8)} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.hangUp(t, r.dial(t), plain(0, "ab", 7))
			c := r.dial(t)
			expect(t, "retry", c.produce(produceRequest(9, 1, again)), []answerOf{{0, 0, 0}})
			expect(t, "log end", c.end(0), 2)
			expect(t, "records left out", r.Stats().RecordsLeftOut.Load(), 2)
			r.Stats().Clients.Each(func(_ string, c stats.ClientCounts) { expect(t, "retries", c.Retries, 1) })
			expect(t, "the same once more", c.produce(produceRequest(9, 1, again)), []answerOf{{0, 0, 2}})
		})
	}
}

// A retry may come at once over a connection that existed before. By then Oncegate must know
// that the other connection has ended, even if it hasn't read that yet.
func TestRetryOverAnOlderConnection(t *testing.T) {
	t.Parallel()
	release, held := make(chan struct{}), make(chan struct{})
	r, l := newLyingRig(t, func([]byte, []byte) ([]byte, bool) {
		held <- struct{}{}
		<-release
		return nil, false
	})
	other := r.dial(t)
	for i := range int64(50) {
		expect(t, "before", other.produce(produceRequest(9, 1, plain(1, "x", 1)))[0].code, 0)
		c := r.dial(t)
		l.once()
		c.send(produceRequest(9, 1, plain(0, "a", 7)))
		<-held
		// Close alone does nothing while a child process, which another test starts, holds the socket.
		c.conn.(*net.TCPConn).CloseWrite()
		c.conn.(*net.TCPConn).CloseRead()
		c.conn.Close()
		id := other.send(produceRequest(9, 1, plain(0, "a", 7)))
		release <- struct{}{}
		expect(t, "retry", answersOf(other.receive(produceRequest(9, 1), id)), []answerOf{{0, 0, i}})
	}
}

// A retry may hold more, fewer or other records than the original. Only the stored ones are
// left out.
func TestRegroupedRetry(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		retries []testBatch
		offsets []int64 // −1 if the records are not next to each other in the log
		end     int64
	}{
		"joined with new ones": {[]testBatch{plain(0, "abcd", 7)}, []int64{0}, 4},
		"split":                {[]testBatch{plain(0, "a", 7), plain(0, "bc", 7)}, []int64{0, 1}, 3},
		"split anew":           {[]testBatch{plain(0, "a", 8), plain(0, "b", 9), plain(0, "cd", 9)}, []int64{0, 1, 2}, 4},
		"shifted":              {[]testBatch{plain(0, "zab", 7), plain(0, "c", 7)}, []int64{-1, 2}, 4},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.hangUp(t, r.dial(t), plain(0, "abc", 7))
			retry := r.dial(t)
			for i, b := range c.retries {
				expect(t, "answer", retry.produce(produceRequest(9, 1, b)), []answerOf{{0, 0, c.offsets[i]}})
			}
			expect(t, "log end", retry.end(0), c.end)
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
			r := newRig(t)
			for i := range int64(20) {
				c := r.dial(t)
				for n, time := range []int64{-1, 7} { // no timestamp, and one that many messages may share
					expect(t, "answer", c.produce(produceRequest(9, 1, plain(0, "aa", time))), []answerOf{{0, 0, 4*i + 2*int64(n)}})
				}
				end(c.conn)
			}
			expect(t, "log end", r.dial(t).end(0), 80)
		})
	}
}

// The client's machine has received the answer, but the client closes the connection without
// reading it. That counts as a success, so the next equal record is stored.
func TestUnreadAnswerCounts(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	c.send(produceRequest(9, 1, plain(0, "a", 7)))
	eventually(t, "it is stored", func() bool { return r.dial(t).end(0) == 1 })
	s := r.sessionOf(t, c)
	eventually(t, "the answer is written", func() bool { return s.Taken.Load() > 0 })
	c.conn.Close()
	c = r.dial(t)
	expect(t, "another", c.produce(produceRequest(9, 1, plain(0, "a", 7))), []answerOf{{0, 0, 1}})
}

// Equal records of another client are new.
func TestClientsAreToldApart(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.hangUp(t, r.dial(t), plain(0, "ab", 7))
	other := r.dial(t)
	other.name = "another"
	expect(t, "another client", other.produce(produceRequest(9, 1, plain(0, "ab", 7)))[0].offset, 2)
	expect(t, "the client itself", r.dial(t).produce(produceRequest(9, 1, plain(0, "ab", 7)))[0].offset, 0)
}

// Batches with and without a producer id, and those that want no answer, may share a
// connection or a request.
func TestStampedAndTrackedTogether(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	pid := c.producerID()
	for i := range int32(3) {
		got := c.produce(produceRequest(9, 1, testBatch{partition: 0, pid: pid, first: i, count: 1}, plain(1, "xy", 7)))
		expect(t, "answers", got, []answerOf{{0, 0, int64(i)}, {1, 0, 2 * int64(i)}})
	}
	c.send(produceRequest(9, 0, plain(2, "x", 7)))
	expect(t, "behind acks=0", c.produce(produceRequest(9, 1, plain(2, "y", 7)))[0].offset, 1)
}

// A client that wants no answer may close its connection at once. Before its messages are
// forwarded, it may write over a new connection, or Oncegate may shut down. Everything that was sent
// must still be stored.
func TestNothingIsLostWithoutAcks(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]bool{"client comes back": false, "Oncegate stops": true} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			const count = 200
			c := r.dial(t)
			c.producerID()
			s := r.theSession(t)
			var stopping sync.WaitGroup
			defer stopping.Wait()
			s.UplinkMu.Lock() // as if the broker were slow
			goOn := sync.OnceFunc(s.UplinkMu.Unlock)
			defer goOn()
			c.send(produceRequest(9, 0, plain(0, "x", 0)))
			eventually(t, "the first one is read", func() bool { return r.Stats().Unprotected.Load() == 1 })
			for i := range int64(count - 1) {
				c.send(produceRequest(9, 0, plain(0, "x", i+1)))
			}
			c.conn.Close()
			want := int64(count)
			if stop {
				stopping.Go(func() {
					if err := r.Shutdown(t.Context()); err != nil {
						t.Error(err)
					}
				})
				eventually(t, "Oncegate drains", func() bool {
					return r.common.Draining.Load()
				})
				s.Client().Conn.StopReading() // Shutdown is about to do that
			} else {
				expect(t, "answer", r.dial(t).produce(produceRequest(9, 1, plain(0, "x", count)))[0].code, 0)
				want++
			}
			goOn()
			direct := r.direct(t)
			eventually(t, "all are stored", func() bool { return direct.end(0) == want })
		})
	}
}

// A refused batch does not harm the ones behind it.
func TestRefusedBatchDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	c.produce(produceRequest(9, 1, plain(0, "a", 1)))
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 10), nil, true })
	var reqs []*kmsg.ProduceRequest
	var ids []int32
	for i := range int64(4) {
		reqs = append(reqs, produceRequest(9, 1, plain(0, "b", i)))
		ids = append(ids, c.send(reqs[i]))
	}
	for i, want := range []answerOf{{0, 10, -1}, {0, 0, 1}, {0, 0, 2}, {0, 0, 3}} {
		expect(t, fmt.Sprint("answer ", i), answersOf(c.receive(reqs[i], ids[i])), []answerOf{want})
	}
}

// refusal returns an answer to a Produce request with the same error for each partition.
func refusal(req kmsg.Request, code int16) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ProduceResponse)
	for _, asked := range req.(*kmsg.ProduceRequest).Topics {
		topic := kmsg.NewProduceResponseTopic()
		topic.Topic = asked.Topic
		for _, p := range asked.Partitions {
			part := kmsg.NewProduceResponseTopicPartition()
			part.Partition, part.ErrorCode, part.BaseOffset = p.Partition, code, -1
			topic.Partitions = append(topic.Partitions, part)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// The client gets an error. If it does not retry, nothing more is sent. If it does, the
// records are stored once, whether they were stored before or not.
func TestNothingIsSentAfterAnErrorUntilTheClientRetries(t *testing.T) {
	t.Parallel()
	for name, stored := range map[string]bool{"stored all the same": true, "not stored": false} {
		for _, code := range []int16{6, 7, 20} {
			t.Run(fmt.Sprint(name, " ", code), func(t *testing.T) {
				inBubble(t, func(t *testing.T, b *bubble) {
					r, l := b.newLyingRig(withCode(code))
					r.failNext(l, code, stored)
					before := int64(0)
					c := r.dial(t)
					if stored {
						before = 2
					}
					expect(t, "answer", c.produce(produceRequest(9, 1, plain(0, "ab", 2))), []answerOf{{0, code, -1}})
					time.Sleep(10 * time.Second)
					expect(t, "log end", c.end(0), before)
					expect(t, "retry", c.produce(produceRequest(9, 1, plain(0, "ab", 2))), []answerOf{{0, 0, 0}})
					expect(t, "log end", c.end(0), 2)
					expect(t, "equal ones", c.produce(produceRequest(9, 1, plain(0, "ab", 2))), []answerOf{{0, 0, 2}})
				})
			})
		}
	}
}

// errorRig has a broker that answers the next batch with an error. stored sets whether it
// stores the batch first.
func errorRig(t *testing.T, code int16, stored bool) *rig {
	r, l := newLyingRig(t, withCode(code))
	r.failNext(l, code, stored)
	return r
}

// withCode is the lie that a batch has failed with an error code.
func withCode(code int16) lie {
	return func(_, answer []byte) ([]byte, bool) { return errorInstead(answer, code), false }
}

// failNext lets l lie about the next batch if that shall be stored. Otherwise the broker refuses it.
func (r *rig) failNext(l *lyingRig, code int16, stored bool) {
	if stored {
		l.once()
		return
	}
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, code), nil, true })
}

// errorInstead returns an answer to Produce version 9 with an error for partition 0. It takes
// the header from answer.
func errorInstead(answer []byte, code int16) []byte {
	out := refusal(produceRequest(9, 1, testBatch{}), code).AppendTo(bytes.Clone(answer[:9]))
	frame.SetLength(out)
	return out
}

// A batch is stored but answered with an error. Its retry comes in two parts, and the first
// one gets an error, too. Every record must be stored once.
func TestErrorForAPartOfARetry(t *testing.T) {
	t.Parallel()
	r, l := newLyingRig(t, func(_, answer []byte) ([]byte, bool) { return errorInstead(answer, 7), false })
	c := r.dial(t)
	for _, step := range []struct {
		values string
		code   int16
	}{{"ab", 7}, {"a", 7}, {"b", 0}, {"a", 0}} {
		if step.code != 0 {
			l.once()
		}
		expect(t, step.values, c.produce(produceRequest(9, 1, plain(0, step.values, 2)))[0].code, step.code)
	}
	expect(t, "log end", c.end(0), 2)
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
		for _, stored := range []bool{true, false} {
			t.Run(fmt.Sprint(name, " stored=", stored), func(t *testing.T) {
				r := errorRig(t, 7, stored)
				client := r.dial(t)
				expect(t, "answer", client.produce(produceRequest(9, 1, plain(0, "ab", 2))), []answerOf{{0, 7, -1}})
				for i, again := range c.retries {
					expect(t, again, client.produce(produceRequest(9, 1, plain(0, again, 3))), []answerOf{{0, 0, c.offsets[i]}})
				}
				expect(t, "log end", client.end(0), 3)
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
			broker := newBroker(t)
			cut := newCutter(t, broker.ListenAddrs()[0])
			r := newRigBefore(t, broker, []string{cut.addr})
			r.addr = r.Addr().String()
			c := r.dial(t)
			expect(t, "before", c.produce(produceRequest(9, 1, plain(0, "x", 1)))[0].code, 0)
			copies := 0
			broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				broker.KeepControl()
				if copies++; copies != 2 {
					return nil, nil, false
				}
				return refusal(req, code), nil, true
			})
			cut.nextAnswers(1)
			expect(t, "the copy", c.produce(produceRequest(9, 1, plain(0, "ab", 2)))[0].code, code)
			expect(t, "retry", c.produce(produceRequest(9, 1, plain(0, "ab", 2))), []answerOf{{0, 0, 1}})
			expect(t, "log end", c.end(0), 3)
		})
	}
}

// The client was answered "timed out", and its connection was closed. Its retry gets the
// original's offset.
func TestGivenUpBatch(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *bubble) {
		r := b.newRig(func(c *Config) { c.GiveUp = 300 * time.Millisecond })
		c := r.dial(t)
		release := make(chan struct{})
		r.holdProduce(release)
		req := produceRequest(9, 1, plain(0, "ab", 7))
		id := c.send(req)
		r.needMemory(t)
		expect(t, "answer", answersOf(c.receive(req, id)), []answerOf{{0, 7, -1}})
		close(release)
		retry := r.dial(t)
		expect(t, "retry", retry.produce(produceRequest(9, 1, plain(0, "ab", 9))), []answerOf{{0, 0, 0}})
		expect(t, "log end", retry.end(0), 2)
	})
}

// After a failover, the addresses lead to another cluster. Nothing that is known of the
// previous one may be used for it. All messages must be stored there.
func TestAnotherCluster(t *testing.T) {
	t.Parallel()
	port := freePort(t)
	broker := clusterAt(t, port, "blue")
	r := newRigBefore(t, broker, broker.ListenAddrs())
	r.hangUp(t, r.dial(t), plain(0, "a", 7))
	for i := range int64(3) {
		expect(t, "blue", r.dial(t).produce(produceRequest(9, 1, plain(0, "b", i)))[0].code, 0)
	}
	broker.Close()
	clusterAt(t, port, "green")
	for i, letter := range []string{"a", "b", "c", "d"} {
		eventually(t, letter+" is stored", func() bool {
			c := r.dial(t)
			req := produceRequest(9, 1, plain(0, letter, 7))
			if c.sendQuietly(req) != nil {
				return false
			}
			answer, err := readFrame(c.conn)
			resp := req.ResponseKind()
			return err == nil && resp.ReadFrom(answer[5:]) == nil && answersOf(resp)[0].code == 0
		})
		expect(t, "log end", r.dial(t).end(0), int64(i)+1)
	}
}

// Several programs with one client id send equal messages at the same time. None of them waits
// for another.
func TestEqualMessagesDoNotWait(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	release := make(chan struct{})
	r.holdProduce(release)
	var clients []*testClient
	var ids []int32
	for range 4 {
		c := r.dial(t)
		clients, ids = append(clients, c), append(ids, c.send(produceRequest(9, 1, plain(0, "a", 7))))
	}
	eventually(t, "all are forwarded", func() bool { return r.Stats().Stamped.Load() == 4 })
	close(release)
	for i, c := range clients {
		expect(t, "answer", answersOf(c.receive(produceRequest(9, 1), ids[i]))[0].code, 0)
	}
	expect(t, "log end", clients[0].end(0), 4)
}

// A client that asked for acks=1 may have a timeout that is too short for all in-sync
// replicas. Oncegate must raise it.
func TestRaisedAcksHaveTime(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	got := make(chan kmsg.ProduceRequest, 1)
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		got <- *req.(*kmsg.ProduceRequest)
		return nil, nil, false
	})
	req := produceRequest(9, 1, plain(0, "a", 7))
	req.TimeoutMillis = 1
	expect(t, "answer", c.produce(req), []answerOf{{0, 0, 0}})
	if sent := <-got; sent.Acks != -1 || sent.TimeoutMillis < 30_000 {
		t.Errorf("the broker got acks=%d and a timeout of %d ms", sent.Acks, sent.TimeoutMillis)
	}
}

// Oncegate's user may write to a topic but not read it. So Oncegate can't find out what a slot
// holds. The records must be stored, and the client must not have to wait.
func TestLogThatCannotBeRead(t *testing.T) {
	t.Parallel()
	r := errorRig(t, 7, true)
	r.forbidReading()
	c := r.dial(t)
	expect(t, "answer", c.produce(produceRequest(9, 1, plain(0, "ab", 2))), []answerOf{{0, 7, -1}})
	expect(t, "a part of it", c.produce(produceRequest(9, 1, plain(0, "b", 2))), []answerOf{{0, 0, 2}})
	expect(t, "something else", c.produce(produceRequest(9, 1, plain(0, "c", 2))), []answerOf{{0, 0, 3}})
	r.logged(t, "needs READ on the topic")
	r.saidOnce(t, "lost track of some batches", "READ")
}

// failNextSearch makes the broker close the connection at both attempts of the next search.
func (r *rig) failNextSearch() {
	for range 2 {
		r.broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) { return nil, errors.New("it stops"), true })
	}
}

// The log can't be read for a moment, for example while its leader starts. The client gets a
// retriable error, and its records are stored once.
func TestLogThatIsAwayForAMoment(t *testing.T) {
	t.Parallel()
	r := errorRig(t, 7, true)
	r.failNextSearch()
	c := r.dial(t)
	expect(t, "answer", c.produce(produceRequest(9, 1, plain(0, "ab", 2))), []answerOf{{0, 7, -1}})
	expect(t, "a part of it", c.produce(produceRequest(9, 1, plain(0, "b", 2))), []answerOf{{0, 7, -1}})
	expect(t, "once more", c.produce(produceRequest(9, 1, plain(0, "b", 2))), []answerOf{{0, 0, 1}})
	expect(t, "log end", c.end(0), 2)
}

// All loopback addresses count as one host.
func TestLoopbackIsOneHost(t *testing.T) {
	t.Parallel()
	for addr, want := range map[string]string{"127.0.0.1": "loopback", "::1": "loopback", "127.0.0.9": "loopback", "10.0.0.7": "10.0.0.7"} {
		conn := remote{addr: &net.TCPAddr{IP: net.ParseIP(addr), Port: 1}}
		expect(t, addr, peer.HostOf(conn), want)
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
	tier.AlsoWithoutRace(t)
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	expect(t, "before", c.produce(produceRequest(9, 1, plain(0, "x", 1)))[0].code, 0)
	r.broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) { return nil, errors.New("not the leader"), true })
	req := produceRequest(9, 0, plain(0, "a", 7))
	c.send(req)
	c.mustBeClosed()
	c.sendQuietly(req)   // the answer is a reset
	peer.Last(c.conn, 0) // waits until the request is acknowledged or refused
	if c.sendQuietly(req) == nil {
		t.Error("a write succeeded, though nobody forwards the request")
	}
}
