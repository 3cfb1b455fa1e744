package proxy

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/internal/faults"
	"github.com/oncegate/oncegate/test/fake"
)

// eachVersion runs a test with several versions of Produce that name topics. Version 13 uses
// ids.
func eachVersion(t *testing.T, test func(t *testing.T, version int16)) {
	for _, version := range []int16{3, 5, 8, 9, 12} {
		t.Run(fmt.Sprintf("v%d", version), func(t *testing.T) { test(t, version) })
	}
}

// A retry on a new connection is answered with the original's offset and never
// reaches the broker.
func TestRetryIsAnswered(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, version int16) {
		r := newRig(t)
		first := r.dial(t)
		pid := first.producerID()
		req := produceRequest(version, -1, testBatch{partition: 0, pid: pid, epoch: 0, first: 0, count: 3})
		expect(t, "original", first.produce(req), []answerOf{{0, 0, 0}})
		expect(t, "next", first.produce(produceRequest(version, -1, testBatch{partition: 0, pid: pid, epoch: 0, first: 3, count: 2})), []answerOf{{0, 0, 3}})
		seen := r.countProduces()
		expect(t, "retry", r.dial(t).produce(req), []answerOf{{0, 0, 0}})
		expect(t, "requests that reached the broker", seen(), 0)
		expect(t, "duplicates", r.Stats().Duplicates.Load(), 1)
	})
}

// countProduces counts the Produce requests that reach the broker from now on.
func (r *rig) countProduces() func() int {
	n := make(chan struct{}, 100)
	r.broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		n <- struct{}{}
		return nil, nil, false
	})
	return func() int { return len(n) }
}

// A request with new batches and duplicates is split. Its answer has every partition once, in
// the request's order.
func TestMixedRequestIsSplitAndMerged(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, version int16) {
		r := newRig(t)
		c := r.dial(t)
		pid := c.producerID()
		c.produce(produceRequest(version, -1, testBatch{partition: 1, pid: pid, epoch: 0, first: 0, count: 3}))
		got := c.produce(produceRequest(version, -1, testBatch{partition: 0, pid: pid, epoch: 0, first: 0, count: 1}, testBatch{partition: 1, pid: pid, epoch: 0, first: 0, count: 3}, testBatch{partition: 2, pid: pid, epoch: 0, first: 0, count: 1}))
		expect(t, "answers", got, []answerOf{{0, 0, 0}, {1, 0, 0}, {2, 0, 0}})
		expect(t, "next of all", c.produce(produceRequest(version, -1, testBatch{partition: 0, pid: pid, epoch: 0, first: 1, count: 1}, testBatch{partition: 1, pid: pid, epoch: 0, first: 3, count: 1}, testBatch{partition: 2, pid: pid, epoch: 0, first: 1, count: 1})),
			[]answerOf{{0, 0, 1}, {1, 0, 3}, {2, 0, 1}})
	})
}

// A retry goes to the broker if the original is unanswered, since the original's connection
// may hang. Both get the original's offset.
func TestRetryOfUnansweredBatch(t *testing.T) {
	t.Parallel()
	for name, closed := range map[string]bool{"connection goes on": false, "connection closed": true} {
		for _, first := range []int32{0, 1} {
			t.Run(fmt.Sprint(name, ", sequence ", first), func(t *testing.T) {
				r := newRig(t)
				c := r.dial(t)
				pid := c.producerID()
				if first > 0 {
					c.produce(produceRequest(9, -1, testBatch{partition: 0, pid: pid, count: 1}))
				}
				release := make(chan struct{})
				r.holdProduce(release)
				req := produceRequest(9, -1, testBatch{partition: 0, pid: pid, first: first, count: 2})
				original := c.send(req)
				eventually(t, "the original is forwarded", func() bool { return r.Stats().Forwarded.Load() == uint64(first+1) })
				if closed {
					c.conn.Close()
				}
				again := r.dial(t)
				retry := again.send(req)
				eventually(t, "the retry is forwarded", func() bool { return r.Stats().Forwarded.Load() == uint64(first+2) })
				close(release)
				if !closed {
					expect(t, "original", answersOf(c.receive(req, original)), []answerOf{{0, 0, int64(first)}})
				}
				expect(t, "retry", answersOf(again.receive(req, retry)), []answerOf{{0, 0, int64(first)}})
				expect(t, "log end", again.end(0), int64(first)+2)
			})
		}
	}
}

// Five batches reach a broker that no longer leads. Each gets the broker's own answer, whether
// the producer is known or new.
func TestPipelinedBatchesGetTheBrokersAnswers(t *testing.T) {
	t.Parallel()
	for _, code := range []int16{6, 19} {
		for _, known := range []bool{true, false} {
			t.Run(fmt.Sprintf("error %d, known=%v", code, known), func(t *testing.T) {
				r := newRig(t)
				c := r.dial(t)
				pid, first := c.producerID(), int32(0)
				if known {
					c.produce(produceRequest(9, -1, testBatch{pid: pid, count: 1}))
					first = 1
				}
				refusing := true
				r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
					r.broker.KeepControl()
					return refusal(req, code), nil, refusing
				})
				send := func() (got []int16) {
					var reqs []*kmsg.ProduceRequest
					var ids []int32
					for i := range int32(5) {
						reqs = append(reqs, produceRequest(9, -1, testBatch{pid: pid, first: first + i, count: 1}))
						ids = append(ids, c.send(reqs[i]))
					}
					for i := range reqs {
						got = append(got, answersOf(c.receive(reqs[i], ids[i]))[0].code)
					}
					return got
				}
				for range 3 {
					expect(t, "answers", send(), []int16{code, code, code, code, code})
				}
				expect(t, "log end", c.end(0), int64(first)) // the client was told that nothing is stored
				refusing = false
				expect(t, "answers", send(), []int16{0, 0, 0, 0, 0})
				expect(t, "log end", c.end(0), int64(first)+5)
			})
		}
	}
}

// The first message of a partition is too large. Later ones must be stored.
func TestFirstBatchIsTooLarge(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	pid := c.producerID()
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 10), nil, true })
	reqs := []*kmsg.ProduceRequest{produceRequest(9, -1, testBatch{pid: pid, count: 1}), produceRequest(9, -1, testBatch{pid: pid, first: 0, count: 1}), produceRequest(9, -1, testBatch{pid: pid, first: 1, count: 1})}
	for i, want := range []answerOf{{0, 10, -1}, {0, 0, 0}, {0, 0, 1}} {
		expect(t, "answer", c.produce(reqs[i]), []answerOf{want})
	}
}

// A request waits as a whole behind its producer's first batch for one of its partitions. Once
// the first batches are answered, nothing waits.
func TestOnlyFirstBatchesAreWaitedFor(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.GiveUp = time.Minute })
	c := r.dial(t)
	both := func(first int32) *kmsg.ProduceRequest {
		return produceRequest(9, -1, testBatch{pid: 7, first: first, count: 1}, testBatch{partition: 1, pid: 7, first: first, count: 1})
	}
	c.produce(produceRequest(9, -1, testBatch{pid: 7, count: 1}))
	release := make(chan struct{})
	r.holdProduce(release)
	first := produceRequest(9, -1, testBatch{partition: 1, pid: 7, count: 1})
	ids := []int32{c.send(first), c.send(both(1))}
	eventually(t, "the request waits", func() bool { return r.Stats().Waits.Load() > 0 })
	expect(t, "requests in flight", r.unanswered(), 1)
	close(release)
	c.receive(first, ids[0])
	expect(t, "both", answersOf(c.receive(both(1), ids[1])), []answerOf{{0, 0, 1}, {1, 0, 1}})

	release = make(chan struct{})
	defer close(release)
	r.holdProduce(release)
	for i := range int32(5) {
		c.send(both(2 + i))
	}
	eventually(t, "five requests are in flight at once", func() bool { return r.unanswered() == 5 })
}

// Oncegate's own answers keep the order of the requests.
func TestAnswersKeepTheOrderOfRequests(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	pid := c.producerID()
	old := produceRequest(9, -1, testBatch{partition: 0, pid: pid, epoch: 0, first: 0, count: 1})
	c.produce(old)
	next := produceRequest(9, -1, testBatch{partition: 0, pid: pid, epoch: 0, first: 1, count: 1})
	ids := []int32{c.send(next), c.send(old), c.send(old)}
	expect(t, "new", answersOf(c.receive(next, ids[0])), []answerOf{{0, 0, 1}})
	expect(t, "duplicate", answersOf(c.receive(old, ids[1])), []answerOf{{0, 0, 0}})
	expect(t, "duplicate", answersOf(c.receive(old, ids[2])), []answerOf{{0, 0, 0}})
}

// Old epochs and gaps are refused.
func TestEpochsAndGaps(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	pid := c.producerID()
	c.produce(produceRequest(9, -1, testBatch{partition: 0, pid: pid, epoch: 1, first: 0, count: 2}))
	expect(t, "old epoch", c.produce(produceRequest(9, -1, testBatch{partition: 0, pid: pid, epoch: 0, first: 0, count: 2}))[0].code, 47)
	expect(t, "gap", c.produce(produceRequest(9, -1, testBatch{partition: 0, pid: pid, epoch: 1, first: 9, count: 2}))[0].code, 45)
	expect(t, "overlap", c.produce(produceRequest(9, -1, testBatch{partition: 0, pid: pid, epoch: 1, first: 1, count: 2}))[0].code, 45)
	expect(t, "next", c.produce(produceRequest(9, -1, testBatch{partition: 0, pid: pid, epoch: 1, first: 2, count: 2})), []answerOf{{0, 0, 2}})
}

// Batches with acks=0 are forwarded unchanged, with and without a producer id.
func TestAcksZero(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.Stamp = false })
	c := r.dial(t)
	pid := c.producerID()
	c.send(produceRequest(9, 0, testBatch{partition: 0, pid: pid, epoch: 0, first: 0, count: 1}))
	c.send(produceRequest(9, 0, testBatch{partition: 1, pid: -1, epoch: -1, first: -1, count: 1}))
	req := produceRequest(9, -1, testBatch{partition: 0, pid: pid, epoch: 0, first: 0, count: 1})
	expect(t, "the same batch again", c.produce(req), []answerOf{{0, 0, 0}})
	expect(t, "the other partition", c.produce(produceRequest(9, -1, testBatch{partition: 1, pid: -1, epoch: -1, first: -1, count: 1}))[0].offset, 1)
}

// If the connection to the broker breaks after the append, Oncegate itself sends the batch
// again. The client gets one answer, and the log holds the batch once.
func TestUpstreamConnectionIsRepaired(t *testing.T) {
	t.Parallel()
	broker := newBroker(t)
	cut := newCutter(t, broker.ListenAddrs()[0])
	// kfake advertises its own address. So the cutter is only between the proxy and the
	// bootstrap address.
	r := newRigBefore(t, broker, []string{cut.addr})
	r.addr = r.Addr().String()
	c := r.dial(t)
	pid := c.producerID()
	cut.nextAnswers(3)
	for i := range int32(6) {
		expect(t, "answer", c.produce(produceRequest(9, -1, testBatch{partition: 0, pid: pid, epoch: 0, first: i, count: 1})), []answerOf{{0, 0, int64(i)}})
	}
	if r.Stats().Resent.Load() < 3 || cut.count() < 3 {
		t.Errorf("%d requests were sent again after %d cuts, want at least 3 of both", r.Stats().Resent.Load(), cut.count())
	}
}

// The broker is away for a moment while a batch is in flight. What the client sends meanwhile
// reaches the broker later, even if it must not be sent twice.
func TestSentWhileTheBrokerIsAway(t *testing.T) {
	t.Parallel()
	for name, other := range map[string]kmsg.Request{"a question": kmsg.NewPtrListGroupsRequest(), "acks=0": produceRequest(9, 0, plain(1, "z", 7))} {
		t.Run(name, func(t *testing.T) {
			broker := newBroker(t)
			listen := func(addr string) *faults.Proxy {
				p, err := faults.Listen(addr, broker.ListenAddrs()[0], &faults.Plan{})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(p.Close)
				return p
			}
			way := listen(fake.UnusedAddr(t))
			r := newRigBefore(t, broker, []string{way.Addr()})
			r.addr = r.Addr().String()
			c := r.dial(t)
			release := make(chan struct{})
			held := r.holdProduce(release)
			req := produceRequest(9, 1, plain(0, "a", 7))
			ids := []int32{c.send(req)}
			<-held
			way.Close()
			r.logged(t, "the upstream connection broke")
			ids = append(ids, c.send(other))
			eventually(t, "Oncegate has read it", func() bool {
				return r.sum(func(s *session) int { return s.Counts().Unsent }) > 0
			})
			close(release)
			listen(way.Addr())
			expect(t, "answer", answersOf(c.receive(req, ids[0])), []answerOf{{0, 0, 0}})
			if name == "acks=0" {
				eventually(t, "it is stored", func() bool { return c.end(1) == 1 })
			} else {
				c.receive(other, ids[1])
			}
			expect(t, "the next", c.produce(produceRequest(9, 1, plain(0, "b", 7))), []answerOf{{0, 0, 1}})
		})
	}
}

// Clients keep trying while a broker is down. The log has only one warning about it.
func TestBrokerThatIsDownIsLoggedOnce(t *testing.T) {
	t.Parallel()
	broker := newBroker(t)
	way, err := faults.Listen(fake.UnusedAddr(t), broker.ListenAddrs()[0], &faults.Plan{})
	if err != nil {
		t.Fatal(err)
	}
	r := newRigBefore(t, broker, []string{way.Addr()})
	r.addr = r.Addr().String()
	way.Close()
	for range 3 {
		c := r.dial(t)
		c.send(kmsg.NewPtrApiVersionsRequest())
		c.mustBeClosed()
	}
	const text = "can't connect to the broker; closed the client's connection"
	eventually(t, "all attempts are logged", func() bool { return r.logs.FilterMessage(text).Len() == 3 })
	expect(t, "warnings", r.logs.FilterMessage(text).FilterLevelExact(zap.WarnLevel).Len(), 1)
}

// If Oncegate gives up on a silent broker, an idempotent client only sees its connection end.
// TestLeaderDiesBeforeItAnswers says why.
func TestSilentUpstreamIsGivenUp(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *bubble) {
		release := make(chan struct{})
		t.Cleanup(func() { close(release) }) // once the broker is closed
		r := b.newRig(func(c *Config) { c.GiveUp = 300 * time.Millisecond })
		c := r.dial(t)
		pid := c.producerID()
		r.broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			r.broker.KeepControl()
			fake.Hold(r.broker, release)
			return nil, nil, false
		})
		c.send(produceRequest(9, -1, testBatch{pid: pid, count: 1}))
		c.sendQuietly(produceRequest(9, -1, testBatch{pid: pid, first: 1, count: 1})) // it waits for the first
		r.needMemory(t)
		c.mustBeClosed()
	})
}

// A slow broker does not count as silent, however long its queue is.
func TestSlowBrokerIsWaitedFor(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *bubble) {
		r := b.newRig(func(c *Config) { c.GiveUp = 400 * time.Millisecond })
		c := r.dial(t)
		pid := c.producerID()
		r.broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			r.broker.KeepControl()
			time.Sleep(150 * time.Millisecond)
			return nil, nil, false
		})
		var ids []int32
		for i := range int32(8) {
			ids = append(ids, c.send(produceRequest(9, -1, testBatch{partition: i % 2, pid: pid, first: i / 2, count: 1})))
		}
		for i, id := range ids {
			expect(t, fmt.Sprint("answer ", i), answersOf(c.receive(produceRequest(9, -1), id)), []answerOf{{int32(i % 2), 0, int64(i / 2)}})
		}
	})
}

// A producer's first batch is far back in a slow broker's queue. The batches behind it wait for
// its answer, and get no error.
func TestFirstBatchInASlowQueue(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *bubble) {
		r := b.newRig(func(c *Config) { c.GiveUp = 700 * time.Millisecond })
		c := r.dial(t)
		r.broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			r.broker.KeepControl()
			time.Sleep(50 * time.Millisecond)
			return nil, nil, false
		})
		const others = 16
		for pid := range int64(others) {
			c.send(produceRequest(9, -1, testBatch{partition: 1, pid: pid, count: 1}))
		}
		for first := range int32(3) {
			c.send(produceRequest(9, -1, testBatch{pid: 7, first: first, count: 1}))
		}
		var got []answerOf
		for id := range c.next {
			got = append(got, answersOf(c.receive(produceRequest(9, -1), id+1))...)
		}
		expect(t, "answers", got[others:], []answerOf{{0, 0, 0}, {0, 0, 1}, {0, 0, 2}})
	})
}

// A batch must not keep its memory from others behind a request that a silent broker does not answer.
func TestSilentUpstreamIsGivenUpBehindAQuestion(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *bubble) {
		release := make(chan struct{})
		t.Cleanup(func() { close(release) }) // once the broker is closed
		r := b.newRig(func(c *Config) { c.GiveUp = 300 * time.Millisecond })
		c := r.dial(t)
		pid := c.producerID()
		r.broker.ControlKey(int16(kmsg.ListOffsets), func(kmsg.Request) (kmsg.Response, error, bool) {
			r.broker.KeepControl()
			fake.Hold(r.broker, release)
			return nil, nil, false
		})
		question := kmsg.NewPtrListOffsetsRequest()
		question.Version = 4
		c.produce(produceRequest(9, -1, testBatch{partition: 0, pid: pid, epoch: 0, first: 0, count: 1}))
		c.send(question)
		c.send(produceRequest(9, -1, testBatch{partition: 0, pid: pid, epoch: 0, first: 1, count: 1}))
		r.needMemory(t)
		c.mustBeClosed()
	})
}

// If a batch has the sequences of a stored one but other content, it is answered as a broker
// would answer it. It is counted, and logged once per producer.
func TestReusedSequence(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	pid := c.producerID()
	c.produce(produceRequest(9, -1, testBatch{pid: pid, values: "a"}))
	for range 2 {
		expect(t, "other content", c.produce(produceRequest(9, -1, testBatch{pid: pid, values: "b"})), []answerOf{{0, 0, 0}})
	}
	expect(t, "counted", r.Stats().Reused.Load(), 2)
	logged := r.logs.Filter(func(e observer.LoggedEntry) bool { return strings.Contains(e.Message, "sequence reused") }).All()
	if len(logged) != 1 {
		t.Fatalf("logged %d times", len(logged))
	}
	for field, want := range map[string]any{"client_id": "test", "topic": testTopic, "partition": int32(0), "producer_id": pid} {
		if got := logged[0].ContextMap()[field]; got != want {
			t.Errorf("%s is %v in the log, want %v", field, got, want)
		}
	}
}

// A duplicate and a new batch arrive together. The broker's answer to the second may come
// before Oncegate has written its own answer to the first.
func TestPipelinedDuplicateBeforeNew(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	pid := c.producerID()
	old := produceRequest(9, -1, testBatch{pid: pid, count: 1})
	c.produce(old)
	for i := range int32(300) {
		next := produceRequest(9, -1, testBatch{pid: pid, first: i + 1, count: 1})
		repeated := produceRequest(9, -1, testBatch{pid: pid, first: i, count: 1})
		ids := []int32{c.send(repeated), c.send(next)}
		expect(t, "duplicate", answersOf(c.receive(repeated, ids[0])), []answerOf{{0, 0, int64(i)}})
		expect(t, "new", answersOf(c.receive(next, ids[1])), []answerOf{{0, 0, int64(i + 1)}})
	}
}

// A batch without a sequence that has no stamp is never sent twice, since the broker could not
// recognise the second copy. Instead, Oncegate closes the client's connection.
func TestUntrackedBatchIsNotSentAgain(t *testing.T) {
	t.Parallel()
	broker := newBroker(t)
	cut := newCutter(t, broker.ListenAddrs()[0])
	r := newRigBefore(t, broker, []string{cut.addr}, func(c *Config) { c.Stamp = false })
	r.addr = r.Addr().String()
	c := r.dial(t)
	c.producerID() // so that there is a connection
	cut.nextAnswers(1)
	c.send(produceRequest(9, -1, plain(0, "a", 7)))
	c.mustBeClosed()
	expect(t, "sent again", r.Stats().Resent.Load(), 0)
	expect(t, "log end", r.dial(t).end(0), 1)
}
