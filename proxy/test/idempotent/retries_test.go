package idempotent_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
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
		r := NewRig(t)
		first := r.Dial(t)
		pid := first.ProducerID()
		req := ProduceRequest(version, -1, Batch{Partition: 0, PID: pid, Epoch: 0, First: 0, Count: 3})
		Expect(t, "original", first.Produce(req), []Answer{{0, 0, 0}})
		Expect(t, "next", first.Produce(ProduceRequest(version, -1, Batch{Partition: 0, PID: pid, Epoch: 0, First: 3, Count: 2})), []Answer{{0, 0, 3}})
		seen := r.CountProduces()
		Expect(t, "retry", r.Dial(t).Produce(req), []Answer{{0, 0, 0}})
		Expect(t, "requests that reached the broker", seen(), 0)
		Expect(t, "duplicates", r.Stats().Duplicates.Load(), 1)
	})
}

// A request with new batches and duplicates is split. Its answer has every partition once, in
// the request's order.
func TestMixedRequestIsSplitAndMerged(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, version int16) {
		r := NewRig(t)
		c := r.Dial(t)
		pid := c.ProducerID()
		c.Produce(ProduceRequest(version, -1, Batch{Partition: 1, PID: pid, Epoch: 0, First: 0, Count: 3}))
		got := c.Produce(ProduceRequest(version, -1, Batch{Partition: 0, PID: pid, Epoch: 0, First: 0, Count: 1}, Batch{Partition: 1, PID: pid, Epoch: 0, First: 0, Count: 3}, Batch{Partition: 2, PID: pid, Epoch: 0, First: 0, Count: 1}))
		Expect(t, "answers", got, []Answer{{0, 0, 0}, {1, 0, 0}, {2, 0, 0}})
		Expect(t, "next of all", c.Produce(ProduceRequest(version, -1, Batch{Partition: 0, PID: pid, Epoch: 0, First: 1, Count: 1}, Batch{Partition: 1, PID: pid, Epoch: 0, First: 3, Count: 1}, Batch{Partition: 2, PID: pid, Epoch: 0, First: 1, Count: 1})),
			[]Answer{{0, 0, 1}, {1, 0, 3}, {2, 0, 1}})
	})
}

// A retry goes to the broker if the original is unanswered, since the original's connection
// may hang. Both get the original's offset.
func TestRetryOfUnansweredBatch(t *testing.T) {
	t.Parallel()
	for name, closed := range map[string]bool{"connection goes on": false, "connection closed": true} {
		for _, first := range []int32{0, 1} {
			t.Run(fmt.Sprint(name, ", sequence ", first), func(t *testing.T) {
				r := NewRig(t)
				c := r.Dial(t)
				pid := c.ProducerID()
				if first > 0 {
					c.Produce(ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, Count: 1}))
				}
				release := make(chan struct{})
				r.HoldProduce(release)
				req := ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, First: first, Count: 2})
				original := c.Send(req)
				Eventually(t, "the original is forwarded", func() bool { return r.Stats().Forwarded.Load() == uint64(first+1) })
				if closed {
					c.Conn.Close()
				}
				again := r.Dial(t)
				retry := again.Send(req)
				Eventually(t, "the retry is forwarded", func() bool { return r.Stats().Forwarded.Load() == uint64(first+2) })
				close(release)
				if !closed {
					Expect(t, "original", AnswersOf(c.Receive(req, original)), []Answer{{0, 0, int64(first)}})
				}
				Expect(t, "retry", AnswersOf(again.Receive(req, retry)), []Answer{{0, 0, int64(first)}})
				Expect(t, "log end", again.End(0), int64(first)+2)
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
				r := NewRig(t)
				c := r.Dial(t)
				pid, first := c.ProducerID(), int32(0)
				if known {
					c.Produce(ProduceRequest(9, -1, Batch{PID: pid, Count: 1}))
					first = 1
				}
				refusing := true
				r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
					r.Broker.KeepControl()
					return Refusal(req, code), nil, refusing
				})
				send := func() (got []int16) {
					var reqs []*kmsg.ProduceRequest
					var ids []int32
					for i := range int32(5) {
						reqs = append(reqs, ProduceRequest(9, -1, Batch{PID: pid, First: first + i, Count: 1}))
						ids = append(ids, c.Send(reqs[i]))
					}
					for i := range reqs {
						got = append(got, AnswersOf(c.Receive(reqs[i], ids[i]))[0].Code)
					}
					return got
				}
				for range 3 {
					Expect(t, "answers", send(), []int16{code, code, code, code, code})
				}
				Expect(t, "log end", c.End(0), int64(first)) // the client was told that nothing is stored
				refusing = false
				Expect(t, "answers", send(), []int16{0, 0, 0, 0, 0})
				Expect(t, "log end", c.End(0), int64(first)+5)
			})
		}
	}
}

// The first message of a partition is too large. Later ones must be stored.
func TestFirstBatchIsTooLarge(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	pid := c.ProducerID()
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, 10), nil, true })
	reqs := []*kmsg.ProduceRequest{ProduceRequest(9, -1, Batch{PID: pid, Count: 1}), ProduceRequest(9, -1, Batch{PID: pid, First: 0, Count: 1}), ProduceRequest(9, -1, Batch{PID: pid, First: 1, Count: 1})}
	for i, want := range []Answer{{0, 10, -1}, {0, 0, 0}, {0, 0, 1}} {
		Expect(t, "answer", c.Produce(reqs[i]), []Answer{want})
	}
}

// A request waits as a whole behind its producer's first batch for one of its partitions. Once
// the first batches are answered, nothing waits.
func TestOnlyFirstBatchesAreWaitedFor(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) { c.GiveUp = time.Minute })
	c := r.Dial(t)
	both := func(first int32) *kmsg.ProduceRequest {
		return ProduceRequest(9, -1, Batch{PID: 7, First: first, Count: 1}, Batch{Partition: 1, PID: 7, First: first, Count: 1})
	}
	c.Produce(ProduceRequest(9, -1, Batch{PID: 7, Count: 1}))
	release := make(chan struct{})
	r.HoldProduce(release)
	first := ProduceRequest(9, -1, Batch{Partition: 1, PID: 7, Count: 1})
	ids := []int32{c.Send(first), c.Send(both(1))}
	Eventually(t, "the request waits", func() bool { return r.Stats().Waits.Load() > 0 })
	Expect(t, "requests in flight", r.Unanswered(), 1)
	close(release)
	c.Receive(first, ids[0])
	Expect(t, "both", AnswersOf(c.Receive(both(1), ids[1])), []Answer{{0, 0, 1}, {1, 0, 1}})

	release = make(chan struct{})
	defer close(release)
	r.HoldProduce(release)
	for i := range int32(5) {
		c.Send(both(2 + i))
	}
	Eventually(t, "five requests are in flight at once", func() bool { return r.Unanswered() == 5 })
}

// Oncegate's own answers keep the order of the requests.
func TestAnswersKeepTheOrderOfRequests(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	pid := c.ProducerID()
	old := ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, Epoch: 0, First: 0, Count: 1})
	c.Produce(old)
	next := ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, Epoch: 0, First: 1, Count: 1})
	ids := []int32{c.Send(next), c.Send(old), c.Send(old)}
	Expect(t, "new", AnswersOf(c.Receive(next, ids[0])), []Answer{{0, 0, 1}})
	Expect(t, "duplicate", AnswersOf(c.Receive(old, ids[1])), []Answer{{0, 0, 0}})
	Expect(t, "duplicate", AnswersOf(c.Receive(old, ids[2])), []Answer{{0, 0, 0}})
}

// Old epochs and gaps are refused.
func TestEpochsAndGaps(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	pid := c.ProducerID()
	c.Produce(ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, Epoch: 1, First: 0, Count: 2}))
	Expect(t, "old epoch", c.Produce(ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, Epoch: 0, First: 0, Count: 2}))[0].Code, 47)
	Expect(t, "gap", c.Produce(ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, Epoch: 1, First: 9, Count: 2}))[0].Code, 45)
	Expect(t, "overlap", c.Produce(ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, Epoch: 1, First: 1, Count: 2}))[0].Code, 45)
	Expect(t, "next", c.Produce(ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, Epoch: 1, First: 2, Count: 2})), []Answer{{0, 0, 2}})
}

// Batches with acks=0 are forwarded unchanged, with and without a producer id.
func TestAcksZero(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) { c.Stamp = false })
	c := r.Dial(t)
	pid := c.ProducerID()
	c.Send(ProduceRequest(9, 0, Batch{Partition: 0, PID: pid, Epoch: 0, First: 0, Count: 1}))
	c.Send(ProduceRequest(9, 0, Batch{Partition: 1, PID: -1, Epoch: -1, First: -1, Count: 1}))
	req := ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, Epoch: 0, First: 0, Count: 1})
	Expect(t, "the same batch again", c.Produce(req), []Answer{{0, 0, 0}})
	Expect(t, "the other partition", c.Produce(ProduceRequest(9, -1, Batch{Partition: 1, PID: -1, Epoch: -1, First: -1, Count: 1}))[0].Offset, 1)
}

// If the connection to the broker breaks after the append, Oncegate itself sends the batch
// again. The client gets one answer, and the log holds the batch once.
func TestUpstreamConnectionIsRepaired(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	cut := NewCutter(t, broker.ListenAddrs()[0])
	// kfake advertises its own address. So the cutter is only between the proxy and the
	// bootstrap address.
	r := NewRigBefore(t, broker, []string{cut.Addr})
	r.BrokerAddr = r.Addr().String()
	c := r.Dial(t)
	pid := c.ProducerID()
	cut.NextAnswers(3)
	for i := range int32(6) {
		Expect(t, "answer", c.Produce(ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, Epoch: 0, First: i, Count: 1})), []Answer{{0, 0, int64(i)}})
	}
	if r.Stats().Resent.Load() < 3 || count(cut) < 3 {
		t.Errorf("%d requests were sent again after %d cuts, want at least 3 of both", r.Stats().Resent.Load(), count(cut))
	}
}

// The broker is away for a moment while a batch is in flight. What the client sends meanwhile
// reaches the broker later, even if it must not be sent twice.
func TestSentWhileTheBrokerIsAway(t *testing.T) {
	t.Parallel()
	for name, other := range map[string]kmsg.Request{"a question": kmsg.NewPtrListGroupsRequest(), "acks=0": ProduceRequest(9, 0, Plain(1, "z", 7))} {
		t.Run(name, func(t *testing.T) {
			broker := NewBroker(t)
			listen := func(addr string) *faults.Proxy {
				p, err := faults.Listen(addr, broker.ListenAddrs()[0], &faults.Plan{})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(p.Close)
				return p
			}
			way := listen(fake.UnusedAddr(t))
			r := NewRigBefore(t, broker, []string{way.Addr()})
			r.BrokerAddr = r.Addr().String()
			c := r.Dial(t)
			release := make(chan struct{})
			held := r.HoldProduce(release)
			req := ProduceRequest(9, 1, Plain(0, "a", 7))
			ids := []int32{c.Send(req)}
			<-held
			// The batch is sent again to the broker's own address. It must stay in flight until the way is back.
			var isBack atomic.Bool
			broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				broker.KeepControl()
				return Refusal(req, wire.RequestTimedOut), nil, !isBack.Load() && req.(*kmsg.ProduceRequest).Acks != 0
			})
			way.Close()
			r.Logged(t, "the upstream connection broke")
			ids = append(ids, c.Send(other))
			Eventually(t, "Oncegate has read it", func() bool {
				return peer.Unread(r.SessionOf(t, c).Socket) == 0
			})
			listen(way.Addr())
			isBack.Store(true)
			close(release)
			Expect(t, "answer", AnswersOf(c.Receive(req, ids[0])), []Answer{{0, 0, 0}})
			if name == "acks=0" {
				Eventually(t, "it is stored", func() bool { return c.End(1) == 1 })
			} else {
				c.Receive(other, ids[1])
			}
			Expect(t, "the next", c.Produce(ProduceRequest(9, 1, Plain(0, "b", 7))), []Answer{{0, 0, 1}})
		})
	}
}

// Clients keep trying while a broker is down. The log has only one warning about it.
func TestBrokerThatIsDownIsLoggedOnce(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	way, err := faults.Listen(fake.UnusedAddr(t), broker.ListenAddrs()[0], &faults.Plan{})
	if err != nil {
		t.Fatal(err)
	}
	r := NewRigBefore(t, broker, []string{way.Addr()})
	r.BrokerAddr = r.Addr().String()
	way.Close()
	broker.Close()
	for range 3 {
		c := r.Dial(t)
		c.Send(kmsg.NewPtrApiVersionsRequest())
		c.MustBeClosed()
	}
	const text = "can't connect to the broker; closed the client's connection"
	Eventually(t, "all attempts are logged", func() bool { return r.Logs.FilterMessage(text).Len() == 3 })
	Expect(t, "warnings", r.Logs.FilterMessage(text).FilterLevelExact(zap.WarnLevel).Len(), 1)
}

// If Oncegate gives up on a silent broker, an idempotent client only sees its connection end.
// TestLeaderDiesBeforeItAnswers says why.
func TestSilentUpstreamIsGivenUp(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		release := make(chan struct{})
		t.Cleanup(func() { close(release) }) // once the broker is closed
		r := b.NewRig(func(c *proxy.Config) { c.GiveUp = 300 * time.Millisecond })
		c := r.Dial(t)
		pid := c.ProducerID()
		r.Broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			fake.Hold(r.Broker, release)
			return nil, nil, false
		})
		c.Send(ProduceRequest(9, -1, Batch{PID: pid, Count: 1}))
		c.SendQuietly(ProduceRequest(9, -1, Batch{PID: pid, First: 1, Count: 1})) // it waits for the first
		r.NeedMemory(t)
		c.MustBeClosed()
	})
}

// A slow broker does not count as silent, however long its queue is.
func TestSlowBrokerIsWaitedFor(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig(func(c *proxy.Config) { c.GiveUp = 400 * time.Millisecond })
		c := r.Dial(t)
		pid := c.ProducerID()
		r.Broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			time.Sleep(150 * time.Millisecond)
			return nil, nil, false
		})
		var ids []int32
		for i := range int32(8) {
			ids = append(ids, c.Send(ProduceRequest(9, -1, Batch{Partition: i % 2, PID: pid, First: i / 2, Count: 1})))
		}
		for i, id := range ids {
			Expect(t, fmt.Sprint("answer ", i), AnswersOf(c.Receive(ProduceRequest(9, -1), id)), []Answer{{int32(i % 2), 0, int64(i / 2)}})
		}
	})
}

// A producer's first batch is far back in a slow broker's queue. The batches behind it wait for
// its answer, and get no error.
func TestFirstBatchInASlowQueue(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig(func(c *proxy.Config) { c.GiveUp = 700 * time.Millisecond })
		c := r.Dial(t)
		r.Broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			time.Sleep(50 * time.Millisecond)
			return nil, nil, false
		})
		const others = 16
		for pid := range int64(others) {
			c.Send(ProduceRequest(9, -1, Batch{Partition: 1, PID: pid, Count: 1}))
		}
		for first := range int32(3) {
			c.Send(ProduceRequest(9, -1, Batch{PID: 7, First: first, Count: 1}))
		}
		var got []Answer
		for id := range c.Next {
			got = append(got, AnswersOf(c.Receive(ProduceRequest(9, -1), id+1))...)
		}
		Expect(t, "answers", got[others:], []Answer{{0, 0, 0}, {0, 0, 1}, {0, 0, 2}})
	})
}

// A batch must not keep its memory from others behind a request that a silent broker does not answer.
func TestSilentUpstreamIsGivenUpBehindAQuestion(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		release := make(chan struct{})
		t.Cleanup(func() { close(release) }) // once the broker is closed
		r := b.NewRig(func(c *proxy.Config) { c.GiveUp = 300 * time.Millisecond })
		c := r.Dial(t)
		pid := c.ProducerID()
		r.Broker.ControlKey(int16(kmsg.ListOffsets), func(kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			fake.Hold(r.Broker, release)
			return nil, nil, false
		})
		question := kmsg.NewPtrListOffsetsRequest()
		question.Version = 4
		c.Produce(ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, Epoch: 0, First: 0, Count: 1}))
		c.Send(question)
		c.Send(ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, Epoch: 0, First: 1, Count: 1}))
		r.NeedMemory(t)
		c.MustBeClosed()
	})
}

// If a batch has the sequences of a stored one but other content, it is answered as a broker
// would answer it. It is counted, and logged once per producer.
func TestReusedSequence(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	pid := c.ProducerID()
	c.Produce(ProduceRequest(9, -1, Batch{PID: pid, Values: "a"}))
	for range 2 {
		Expect(t, "other content", c.Produce(ProduceRequest(9, -1, Batch{PID: pid, Values: "b"})), []Answer{{0, 0, 0}})
	}
	Expect(t, "counted", r.Stats().Reused.Load(), 2)
	logged := r.Logs.Filter(func(e observer.LoggedEntry) bool { return strings.Contains(e.Message, "sequence reused") }).All()
	if len(logged) != 1 {
		t.Fatalf("logged %d times", len(logged))
	}
	for field, want := range map[string]any{"client_id": "test", "topic": Topic, "partition": int32(0), "producer_id": pid} {
		if got := logged[0].ContextMap()[field]; got != want {
			t.Errorf("%s is %v in the log, want %v", field, got, want)
		}
	}
}

// A duplicate and a new batch arrive together. The broker's answer to the second may come
// before Oncegate has written its own answer to the first.
func TestPipelinedDuplicateBeforeNew(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	pid := c.ProducerID()
	old := ProduceRequest(9, -1, Batch{PID: pid, Count: 1})
	c.Produce(old)
	for i := range int32(300) {
		next := ProduceRequest(9, -1, Batch{PID: pid, First: i + 1, Count: 1})
		repeated := ProduceRequest(9, -1, Batch{PID: pid, First: i, Count: 1})
		ids := []int32{c.Send(repeated), c.Send(next)}
		Expect(t, "duplicate", AnswersOf(c.Receive(repeated, ids[0])), []Answer{{0, 0, int64(i)}})
		Expect(t, "new", AnswersOf(c.Receive(next, ids[1])), []Answer{{0, 0, int64(i + 1)}})
	}
}

// A batch without a sequence that has no stamp is never sent twice, since the broker could not
// recognise the second copy. Instead, Oncegate closes the client's connection.
func TestUntrackedBatchIsNotSentAgain(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	cut := NewCutter(t, broker.ListenAddrs()[0])
	r := NewRigBefore(t, broker, []string{cut.Addr}, func(c *proxy.Config) { c.Stamp = false })
	r.BrokerAddr = r.Addr().String()
	c := r.Dial(t)
	c.ProducerID() // so that there is a connection
	cut.NextAnswers(1)
	c.Send(ProduceRequest(9, -1, Plain(0, "a", 7)))
	c.MustBeClosed()
	Expect(t, "sent again", r.Stats().Resent.Load(), 0)
	Expect(t, "log end", r.Dial(t).End(0), 1)
}

func count(c *Cutter) int32 { return c.Done.Load() }
