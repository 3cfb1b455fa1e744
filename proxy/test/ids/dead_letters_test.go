package ids_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/audited"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
)

const deadTopic = "left-out"

func withDeadLetters(c *proxy.Config) { c.IDs.Rules[0].DeadLetter = deadTopic }

var ownTopic = match.OwnLetters(Topic)

// forEver are the settings without which that topic takes no letters.
var forEver = map[string]*string{"retention.ms": new("-1")}

func keepingConflicts(c *proxy.Config) { c.IDs.Rules[0].KeepsConflicts = true }

// keepers has both ways to keep a conflict, by their topics.
var keepers = map[string]func(*proxy.Config){deadTopic: withDeadLetters, ownTopic: keepingConflicts}

// lettersRig is a rig whose rule has a dead-letter topic.
type lettersRig struct {
	*Rig
	t    *testing.T
	dead string // that topic, unless it is deadTopic
	// refuses makes the broker refuse dead letters. writes counts the requests with them.
	refuses *atomic.Bool
	writes  *atomic.Int32
}

// withEachStore runs a test with ids in memory, and with a shared store. other is another Oncegate with the same
// ids: the same one, if they are in memory.
func withEachStore(t *testing.T, test func(t *testing.T, r lettersRig, other *Rig)) {
	withEachStoreAt(t, deadTopic, test)
}

// withEachKeeper is withEachStore for each of keepers.
func withEachKeeper(t *testing.T, test func(t *testing.T, r lettersRig, other *Rig)) {
	for dead := range keepers {
		t.Run(dead, func(t *testing.T) { withEachStoreAt(t, dead, test) })
	}
}

func withEachStoreAt(t *testing.T, dead string, test func(t *testing.T, r lettersRig, other *Rig)) {
	for _, name := range []string{"memory", "shared"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := ByHeader
			if name == "shared" {
				store = Sharing(t, redis.Start(t))
			}
			r := lettersRig{NewRig(t, store, keepers[dead]), t, dead, new(atomic.Bool), new(atomic.Int32)}
			audited.CreateTopic(t, audited.Client(t, r.Broker), dead, 2, forEver)
			r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				r.Broker.KeepControl()
				if !hasLetters(req) {
					return nil, nil, false
				}
				r.writes.Add(1)
				return Refusal(req, kerr.TopicAuthorizationFailed.Code), nil, r.refuses.Load()
			})
			other := r.Rig
			if name == "shared" {
				other = NewRigBefore(t, r.Broker, r.Broker.ListenAddrs(), store, keepers[dead])
			}
			test(t, r, other)
		})
	}
}

// holdFirstWrite makes the next Produce request wait in the broker until the test closes goOn. underWay is closed
// when it has arrived.
func holdFirstWrite(broker *kfake.Cluster) (underWay, goOn chan struct{}) {
	underWay, goOn = make(chan struct{}), make(chan struct{})
	var requests atomic.Int32
	broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		if requests.Add(1) == 1 {
			close(underWay)
			fake.Hold(broker, goOn)
		}
		return nil, nil, false
	})
	return underWay, goOn
}

func hasLetters(req kmsg.Request) bool {
	return keepers[req.(*kmsg.ProduceRequest).Topics[0].Topic] != nil
}

// messages returns a batch with a record for each letter in values, and each word in ids.
func messages(partition int32, values, ids string) Batch {
	b := Plain(partition, values, Recent)
	b.IDs = ids
	return b
}

func (r lettersRig) entries(topic string) []audit.Entry {
	r.t.Helper()
	return audited.ReadAll(r.t, audited.Open(r.t, audited.Client(r.t, r.Broker), topic, audit.Selection{}))
}

// values returns the values in a topic, sorted.
func (r lettersRig) values(topic string) string {
	r.t.Helper()
	var all []string
	for _, e := range r.entries(topic) {
		all = append(all, string(e.Value))
	}
	slices.Sort(all)
	return strings.Join(all, "")
}

// keeps fails unless each value is in one of the two topics.
func (r lettersRig) keeps(values string) {
	r.t.Helper()
	stored, dead := r.values(Topic), r.values(cmp.Or(r.dead, deadTopic))
	for _, v := range values {
		if !strings.ContainsRune(stored+dead, v) {
			r.t.Errorf("%c is lost: the topic has %q, the dead-letter topic %q", v, stored, dead)
		}
	}
}

func TestDeadLettersOfEachKindOfRepeat(t *testing.T) {
	t.Parallel()
	withEachStore(t, func(t *testing.T, r lettersRig, _ *Rig) {
		c := r.Dial(t)
		send := func(b Batch) { Expect(t, b.Values, c.Produce(ProduceRequest(9, 1, b))[0].Code, 0) }
		send(messages(0, "ab", "1 2"))
		Expect(t, "writes without a repeat", r.writes.Load(), 0)
		send(messages(1, "CD", "2 1"))    // all are known
		send(messages(1, "eFg", "3 1 -")) // one is
		send(messages(1, "hI", "4 4"))    // within a batch
		idempotent := messages(1, "Jk", "1 -")
		idempotent.PID, idempotent.Epoch, idempotent.First = c.ProducerID(), 0, 0
		send(idempotent)
		Expect(t, "topic", r.values(Topic), "abeghk")
		var told []string
		for _, e := range r.entries(deadTopic) {
			l, _ := deadletter.Unwrap(e.Record())
			told = append(told, fmt.Sprintf("%s id %s first %d/%d %t", l.Value, l.Headers[0].Value, l.FirstPartition, l.FirstOffset, l.IsFlagged))
			Expect(t, "origin", []any{l.Topic, l.Partition, l.Rule, l.Timestamp, e.Timestamp, len(l.Headers)}, []any{Topic, 1, "orders header:id", Recent, Recent, 1})
		}
		Expect(t, "letters", told, []string{"C id 2 first 0/1 true", "D id 1 first 0/0 true", "F id 1 first 0/0 true", "I id 4 first 1/-1 true", "J id 1 first 0/0 true"})
	})
}

// Requests that wait are joined, with and without acks.
func TestDeadLettersOfJoinedRequests(t *testing.T) {
	t.Parallel()
	for _, acks := range []int16{0, 1} {
		t.Run(fmt.Sprint("acks=", acks), func(t *testing.T) {
			withEachStore(t, func(t *testing.T, r lettersRig, _ *Rig) {
				const values = "abcdefghijklmnopqrstuvwxyz"
				var all []*kmsg.ProduceRequest
				for i, v := range values {
					all = append(all, ProduceRequest(9, acks, messages(0, string(v), fmt.Sprint(i%5+1))))
				}
				for _, got := range r.Dial(t).Burst(append(all, ProduceRequest(9, 1, messages(0, "!", "last")))...) {
					Expect(t, "code", got[0].Code, 0)
				}
				Expect(t, "topic", r.values(Topic), "!abcde")
				Expect(t, "dead letters", r.values(deadTopic), values[5:])
			})
		})
	}
}

// The batches of a request don't wait for their letters one after the other.
func TestDeadLettersOfARequestWaitTogether(t *testing.T) {
	t.Parallel()
	withEachStore(t, func(t *testing.T, r lettersRig, _ *Rig) {
		c := r.Dial(t)
		c.Produce(ProduceRequest(9, 1, messages(0, "aB", "1 1")))
		wait.Until(t, "the letters of four partitions share a write", func() bool {
			before := r.writes.Load()
			c.Produce(ProduceRequest(9, 1, messages(0, "C", "1"), messages(1, "D", "1"), messages(2, "E", "1"), messages(3, "F", "1")))
			return r.writes.Load() == before+1
		})
	})
}

// Nothing of a batch is stored or acknowledged while its letters can't be written. Later batches of an idempotent
// producer fail, too: their success would count for the earlier one.
func TestDeadLettersFail(t *testing.T) {
	t.Parallel()
	for _, failing := range []Batch{messages(0, "B", "1"), messages(0, "Bc", "1 2")} {
		for _, idempotent := range []bool{false, true} {
			t.Run(fmt.Sprint(failing.Values, idempotent), func(t *testing.T) {
				withEachStore(t, func(t *testing.T, r lettersRig, _ *Rig) {
					c := r.Dial(t)
					all := []Batch{messages(0, "a", "1"), failing, messages(0, "d", "3")}
					if idempotent {
						pid, next := c.ProducerID(), int32(0)
						for i := range all {
							all[i].PID, all[i].Epoch, all[i].First = pid, 0, next
							next += int32(len(all[i].Values))
						}
					}
					send := func(i int) int16 { return c.Produce(ProduceRequest(9, -1, all[i]))[0].Code }
					r.refuses.Store(true)
					Expect(t, "without a repeat", send(0), 0)
					Expect(t, "with one", send(1), wire.RequestTimedOut)
					if idempotent && send(2) == 0 {
						t.Error("the next batch has got a success")
					}
					Expect(t, "topic", r.values(Topic), "a")
					r.Logged(t, "can't write to a dead-letter topic")
					r.refuses.Store(false)
					Expect(t, "retry", send(1), 0)
					Expect(t, "next", send(2), 0)
					Expect(t, "topic", r.values(Topic), "a"+failing.Values[1:]+"d")
					r.keeps("B")
				})
			})
		}
	}
}

// A client with acks=0 would not send the batch again. So its repeats are stored.
func TestDeadLettersFailWithoutAcks(t *testing.T) {
	t.Parallel()
	withEachStore(t, func(t *testing.T, r lettersRig, _ *Rig) {
		r.refuses.Store(true)
		r.Dial(t).Burst(ProduceRequest(9, 1, messages(0, "a", "1")))
		r.Dial(t).Burst(ProduceRequest(9, 0, messages(0, "Bc", "1 2")), ProduceRequest(9, 1, messages(1, "d", "3")))
		Expect(t, "topic", r.values(Topic), "Bacd")
	})
}

// The first batch is stored, but nobody knows that. The broker acknowledges another message in its slot.
func TestDeadLetterOfAMessageInAnOldSlot(t *testing.T) {
	t.Parallel()
	for dead := range keepers {
		t.Run(dead, func(t *testing.T) {
			server := redis.Start(t)
			for _, store := range []func(*proxy.Config){ByHeader, Sharing(t, server)} {
				for partition := range int32(2) {
					lying, l := NewLyingRig(t, WithCode(InDoubt), store, keepers[dead])
					r := lettersRig{Rig: lying, t: t, dead: dead}
					audited.CreateTopic(t, audited.Client(t, r.Broker), dead, 1, forEver)
					l.Once()
					Expect(t, "first", r.Dial(t).Produce(ProduceRequest(9, 1, messages(0, "a", "1")))[0].Code, InDoubt)
					Expect(t, "second", r.Insist(t, messages(partition, "B", "1")).Code, 0)
					Expect(t, "topics", []string{r.values(Topic), r.values(dead)}, []string{"a", "B"})
				}
			}
		})
	}
}

// Another message with the same id fills the slot first. The broker acknowledges both.
func TestDeadLetterOfAnOvertakenMessage(t *testing.T) {
	t.Parallel()
	for _, fails := range []bool{false, true} {
		t.Run(fmt.Sprint("fails=", fails), func(t *testing.T) {
			withEachKeeper(t, func(t *testing.T, r lettersRig, other *Rig) {
				underWay, goOn := holdFirstWrite(r.Broker)
				c, late := r.Dial(t), ProduceRequest(9, 1, messages(0, "a", "1"))
				id := c.Send(late)
				<-underWay
				Expect(t, "the rival", other.Insist(t, messages(0, "B", "1")).Code, 0)
				r.refuses.Store(fails)
				close(goOn)
				if fails {
					Expect(t, "without its letter", AnswersOf(c.Receive(late, id))[0].Code, wire.RequestTimedOut)
					r.refuses.Store(false)
					id = c.Send(late)
				}
				Expect(t, "the owner", AnswersOf(c.Receive(late, id))[0].Code, 0)
				Expect(t, "topic", r.values(Topic), "B")
				r.keeps("a")
			})
		})
	}
}

// A rival fills the slot with only one of its ids. That frees the other, and a third batch stores it before the owner
// has its answer.
func TestDeadLetterOfAMessageWhoseIDWasFreed(t *testing.T) {
	t.Parallel()
	withEachKeeper(t, func(t *testing.T, r lettersRig, other *Rig) {
		underWay, goOn := holdFirstWrite(r.Broker)
		c, late := r.Dial(t), ProduceRequest(9, 1, messages(0, "ac", "1 2"))
		id := c.Send(late)
		<-underWay
		Expect(t, "the rival", other.Insist(t, messages(0, "B", "1")).Code, 0)
		Expect(t, "the third", other.Insist(t, messages(0, "D", "2")).Code, 0)
		close(goOn)
		Expect(t, "the owner", AnswersOf(c.Receive(late, id))[0].Code, 0)
		Expect(t, "topic", r.values(Topic), "BD")
		r.keeps("ac")
	})
}

// The owner first has to fill an old slot. A rival overtakes its last turn.
func TestDeadLetterOfAnOvertakenLastTurn(t *testing.T) {
	t.Parallel()
	withEachKeeper(t, func(t *testing.T, r lettersRig, other *Rig) {
		underWay, goOn := make(chan struct{}), make(chan struct{})
		var requests atomic.Int32
		r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			if hasLetters(req) {
				return nil, nil, false
			}
			switch requests.Add(1) {
			case 1:
				return Refusal(req, InDoubt), nil, true
			case 3:
				close(underWay)
				fake.Hold(r.Broker, goOn)
			}
			return nil, nil, false
		})
		Expect(t, "the old slot", r.Dial(t).Produce(ProduceRequest(9, 1, messages(0, "x", "1")))[0].Code, InDoubt)
		c, late := r.Dial(t), ProduceRequest(9, 1, messages(0, "xa", "1 2"))
		id := c.Send(late)
		<-underWay
		Expect(t, "the rival", other.Insist(t, messages(0, "B", "2")).Code, 0)
		close(goOn)
		Expect(t, "the owner", AnswersOf(c.Receive(late, id))[0].Code, 0)
		Expect(t, "topic", r.values(Topic), "Bx")
		r.keeps("a")
	})
}

// A rival has filled a producer's first slot, and Oncegate was killed before it answered the producer.
func TestDeadLetterOfAMessageOvertakenBeforeARestart(t *testing.T) {
	t.Parallel()
	for dead := range keepers {
		t.Run(dead, func(t *testing.T) {
			r := lettersRig{Rig: NewRig(t, ByHeader, keepers[dead], NotFilling), t: t, dead: dead}
			audited.CreateTopic(t, audited.Client(t, r.Broker), dead, 1, forEver)
			direct, b := r.Direct(t), messages(0, "B", "1")
			b.PID, b.Epoch, b.First = direct.ProducerID(), 0, 0
			Expect(t, "the rival", direct.Produce(ProduceRequest(9, -1, b))[0].Code, 0)
			b.Values = "a"
			Expect(t, "the retry", r.Insist(t, b).Code, 0)
			r.keeps("aB")
		})
	}
}

// The rival is in the same request.
func TestDeadLettersOfOneIDInTwoPartitions(t *testing.T) {
	t.Parallel()
	withEachKeeper(t, func(t *testing.T, r lettersRig, _ *Rig) {
		got := r.Dial(t).Produce(ProduceRequest(9, 1, messages(0, "a", "1"), messages(1, "B", "1")))
		Expect(t, "codes", []int16{got[0].Code, got[1].Code}, []int16{0, 0})
		r.keeps("aB")
	})
}

// Oncegate could write the letters, but the client may not write at all.
func TestDeadLettersNeedTheClientsRight(t *testing.T) {
	t.Parallel()
	r := newLoginsRig(t, withDeadLetters)
	Expect(t, "code", r.write("reader", messages(0, "aB", "1 1")).Code, wire.TopicAuthorizationFailed)
	Expect(t, "without a repeat", r.write("both", messages(0, "a", "1")).Code, 0)
	Expect(t, "without a user of Oncegate's", r.write("both", messages(0, "B", "1")).Code, wire.RequestTimedOut)
	logged := r.Logs.FilterMessageSnippet("can't write to a dead-letter topic").All()
	if len(logged) != 1 || !strings.Contains(fmt.Sprint(logged[0].ContextMap()), "set UPSTREAM_SASL_MECHANISM") {
		t.Errorf("the log has %v", logged)
	}
}

// An enforced rule needs producer ids, so an exception changes nothing for it, or for its dead letters.
func TestRuleAndDeadLettersOnExceptedTopics(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader, withDeadLetters, func(c *proxy.Config) { c.StampExcept = "*" })
	audited.CreateTopic(t, audited.Client(t, r.Broker), deadTopic, 1, nil)
	c := r.Dial(t)
	for range 2 {
		Expect(t, "answer", c.Produce(ProduceRequest(9, 1, WithIDs(0, "a"))), []Answer{{0, 0, 0}})
	}
	Expect(t, "messages", c.End(0), 1)
	Expect(t, "dead letters", r.Broker.PartitionInfo(deadTopic, 0).HighWatermark, 1)
	r.SaidOnce(t, "its enforced rule needs producer ids", "observe")
}
