package proxy_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// counted returns the counters of messages that are not zero.
func counted(r *Rig) map[string]uint64 {
	m := &r.Stats().Messages
	all := map[string]*atomic.Uint64{"id": &m.ByID, "retry": &m.Retried, "sent again": &m.SentAgain, "idempotent": &m.Idempotent, "unsure": &m.Unsure, "conflicts": &m.Conflicts}
	for e, words := range counts.Exceptions {
		all[words.Name] = &m.Hit[e]
	}
	some := make(map[string]uint64)
	for name, n := range all {
		if n.Load() > 0 {
			some[name] = n.Load()
		}
	}
	return some
}

// write sends a batch, and expects a success.
func write(c *Client, b Batch) {
	c.T.Helper()
	Expect(c.T, "error code", c.Produce(ProduceRequest(9, 1, b))[0].Code, 0)
}

func withRecordKey(b Batch) Batch {
	b.Keyed = true
	return b
}

// cutRig loses the first Produce request on its way to the broker, or only its answer.
func cutRig(t *testing.T, stored bool, change ...func(*proxy.Config)) *Rig {
	broker := NewBroker(t)
	var produces atomic.Int32
	addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if x.Key != kmsg.Produce || produces.Add(1) > 1 {
			x.Pass()
			return
		}
		if stored {
			x.Forward()
		}
		x.Cut()
	}))
	r := NewRigBefore(t, broker, []string{addr}, change...)
	r.BrokerAddr = r.Addr().String()
	return r
}

// A duplicate counts as stopped if Kafka alone would have stored it. Messages are counted, not batches.
func TestStoppedDuplicatesAreCounted(t *testing.T) {
	t.Parallel()
	type want = map[string]uint64
	check := func(name string, wanted want, story func(t *testing.T) *Rig) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			Expect(t, "counted", counted(story(t)), wanted)
		})
	}
	idempotent := func(c *Client, values string) Batch {
		return Batch{PID: c.ProducerID(), Values: values, Timestamp: Recent}
	}
	for name, change := range map[string]func(*proxy.Config){"no rule": func(*proxy.Config) {}, "a rule": ByContent} {
		check("a lost answer, "+name, want{"sent again": 3}, func(t *testing.T) *Rig {
			r := cutRig(t, true, change)
			write(r.Dial(t), Plain(0, "abc", Recent))
			return r
		})
		check("a lost request, "+name, want{"unsure": 3}, func(t *testing.T) *Rig {
			r := cutRig(t, false, change)
			write(r.Dial(t), Plain(0, "abc", Recent))
			return r
		})
		check("a lost answer with idempotence, "+name, want{"idempotent": 3}, func(t *testing.T) *Rig {
			r := cutRig(t, true, change)
			c := r.Dial(t)
			write(c, idempotent(c, "abc"))
			return r
		})
		check("a retry with idempotence, "+name, want{"idempotent": 3}, func(t *testing.T) *Rig {
			r := NewRig(t, change)
			c := r.Dial(t)
			b := idempotent(c, "abc")
			write(c, b)
			write(c, b)
			return r
		})
	}
	check("another idempotent producer's repeats", want{"id": 3}, func(t *testing.T) *Rig {
		r := NewRuledRig(t)
		for _, values := range []string{"abc", "abcd"} {
			c := r.Dial(t)
			write(c, idempotent(c, values))
		}
		return r
	})
	check("a retry beside a new message", want{"retry": 2}, func(t *testing.T) *Rig {
		r := NewRig(t)
		r.HangUp(t, r.Dial(t), Plain(0, "ab", 7))
		write(r.Dial(t), Plain(0, "abc", 7))
		return r
	})
	for stored, as := range map[bool]string{true: "id", false: "unsure"} {
		check("a retry of pending ids in another partition: "+as, want{as: 2, "unknown_offset": 2}, func(t *testing.T) *Rig {
			r, l := NewLyingRig(t, WithCode(InDoubt), ByContent)
			r.FailNext(l, InDoubt, stored)
			c := r.Dial(t)
			Expect(t, "first", c.Produce(ProduceRequest(9, -1, Plain(0, "ab", Recent)))[0].Code, InDoubt)
			write(c, Plain(1, "ab", Recent))
			return r
		})
	}
	for stored, as := range map[bool]string{true: "retry", false: "unsure"} {
		for _, again := range []string{"ab", "abc"} {
			check("a retry after an error: "+as+" "+again, want{as: 2}, func(t *testing.T) *Rig {
				r := ErrorRig(t, InDoubt, stored)
				c := r.Dial(t)
				Expect(t, "first", c.Produce(ProduceRequest(9, -1, Plain(0, "ab", 7)))[0].Code, InDoubt)
				write(c, Plain(0, again, 7))
				return r
			})
		}
	}
}

// The page's figures add up: a duplicate that is stopped by its id is skipped for its rule, or else it is a retry.
func TestStoppedIDsAreSkippedOrRetries(t *testing.T) {
	t.Parallel()
	r, l := NewLyingRig(t, WithCode(InDoubt), ByContent)
	r.FailNext(l, InDoubt, true)
	c := r.Dial(t)
	Expect(t, "first", c.Produce(ProduceRequest(9, -1, Plain(0, "ab", Recent)))[0].Code, InDoubt)
	write(c, Plain(1, "ab", Recent))
	write(c, Plain(1, "a", Recent))
	m, rule := &r.Stats().Messages, r.RuleStates()[0]
	Expect(t, "stopped, retries, skipped, stored", []uint64{m.ByID.Load(), m.Refilled.Load(), rule.LeftOut, rule.Stored}, []uint64{3, 2, 1, 2})
}

// Each exception that can be seen is counted, and is a notice for its client and topic.
func TestExceptionsAreNoticed(t *testing.T) {
	t.Parallel()
	check := func(e counts.Exception, messages uint64, story func(t *testing.T) *Rig) {
		words := counts.Exceptions[e]
		t.Run(words.Name, func(t *testing.T) {
			t.Parallel()
			r := story(t)
			Expect(t, "messages", counted(r)[words.Name], messages)
			if n := r.SaidOnce(t, words.Kind.Text, words.Kind.Remedy); n.Topic != Topic || n.ClientID == "" {
				t.Errorf("the notice is %+v", n)
			}
		})
	}
	check(counts.OtherPartition, 2, func(t *testing.T) *Rig {
		r := NewRig(t)
		r.HangUp(t, r.Dial(t), Plain(0, "abc", 7))
		write(r.Dial(t), Plain(1, "abx", 7))
		write(r.Dial(t), Plain(1, "ab", 7)) // new messages
		Expect(t, "log ends", r.Dial(t).Ends(2), []int64{3, 5})
		return r
	})
	check(counts.OtherClient, 2, func(t *testing.T) *Rig {
		r := NewRig(t)
		r.HangUp(t, r.Dial(t), Plain(0, "ab", 7))
		write(r.DialAs(t, r.BrokerAddr, "producer-2"), Plain(0, "ab", 7))
		return r
	})
	check(counts.TooLate, 2, func(t *testing.T) *Rig {
		r := NewRig(t)
		r.HangUp(t, r.Dial(t), Plain(0, "ab", 7))
		r.Receipts.Sweep(time.Now().Add(r.Config.InDoubtTTL + time.Second))
		write(r.Dial(t), Plain(0, "ab", 7))
		return r
	})
	check(counts.NewerValue, 1, func(t *testing.T) *Rig {
		r := NewRig(t)
		r.HangUp(t, r.Dial(t), withRecordKey(Plain(0, "a", 7)))
		c := r.Dial(t)
		write(c, withRecordKey(Plain(0, "b", 7)))
		write(c, withRecordKey(Plain(0, "a", 7)))
		return r
	})
	check(counts.NewerValue, 1, func(t *testing.T) *Rig { // the newer value comes first in the retry's own batch
		r := NewRig(t)
		r.HangUp(t, r.Dial(t), withRecordKey(Plain(0, "a", 7)))
		write(r.Dial(t), withRecordKey(Plain(0, "ba", 7)))
		return r
	})
	t.Run("a recognised retry, and an equal new message", func(t *testing.T) {
		t.Parallel()
		r := NewRig(t)
		r.HangUp(t, r.Dial(t), withRecordKey(Plain(0, "a", 7)))
		write(r.Dial(t), withRecordKey(Plain(0, "aa", 7)))
		Expect(t, "messages", counted(r)[counts.Exceptions[counts.NewerValue].Name], 0)
	})
	check(counts.Resent, 3, func(t *testing.T) *Rig { // a part of a chunk fails, and the whole chunk comes again
		r := NewRig(t)
		c := r.Dial(t)
		write(c, Plain(0, "abc", 7))
		r.FailNext(nil, 19, false)
		c.Produce(ProduceRequest(9, 1, Plain(1, "de", 7)))
		c = r.Dial(t)
		write(c, Plain(1, "ade", 8))
		write(c, Plain(2, "bc", 8))
		return r
	})
	check(counts.Unreadable, 1, func(t *testing.T) *Rig {
		r := ErrorRig(t, InDoubt, true)
		r.ForbidReading()
		c := r.Dial(t)
		c.Produce(ProduceRequest(9, 1, Plain(0, "ab", 2)))
		r.ForgetChains()
		write(c, Plain(0, "b", 2))
		return r
	})
	check(counts.Deleted, 2, func(t *testing.T) *Rig {
		r := NewRuledRig(t)
		c := r.Dial(t)
		write(c, Plain(0, "ab", Recent))
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: Topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 2}}}}
		r.Direct(t).Ask(req)
		write(c, Plain(0, "c", Recent))
		write(c, Plain(0, "c", Recent)) // it is still there
		write(c, Plain(0, "ab", Recent))
		return r
	})
	check(counts.Deleted, 2, func(t *testing.T) *Rig { // among a new message, and a repeat whose original is still there
		r := NewRuledRig(t)
		c := r.Dial(t)
		write(c, Plain(0, "abc", Recent))
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: Topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 2}}}}
		r.Direct(t).Ask(req)
		write(c, Plain(0, "ad", Recent))
		write(c, Plain(0, "cb", Recent))
		return r
	})
	check(counts.TooFewReplicas, 2, func(t *testing.T) *Rig {
		r := NewRig(t)
		for _, acks := range []int16{-1, 1} { // Kafka alone refuses the first, too
			r.FailNext(nil, 19, false)
			r.Dial(t).Produce(ProduceRequest(9, acks, Plain(0, "ab", 7)))
		}
		return r
	})
	check(counts.UnknownOffset, 2, func(t *testing.T) *Rig {
		r := NewRuledRig(t)
		for _, values := range []string{"abc", "ab", "ac"} {
			write(r.Dial(t), Plain(0, values, Recent))
		}
		return r
	})
}

// Equal messages are no exception unless one of them has had no success.
func TestEqualMessagesAreNoException(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	r.HangUp(t, r.Dial(t), withRecordKey(Plain(0, "a", 7)))
	write(r.Dial(t), withRecordKey(Plain(1, "a", 6))) // older than the first attempt
	c := r.Dial(t)
	write(c, withRecordKey(Plain(0, "a", 7)))
	c.Conn.Close()
	Eventually(t, "the retry has had its success", func() bool { return r.OpenCopies() == 0 })
	write(r.Dial(t), withRecordKey(Plain(0, "a", 7)))
	write(r.Dial(t), withRecordKey(Plain(1, "a", 7)))
	write(r.DialAs(t, r.BrokerAddr, "other"), withRecordKey(Plain(0, "a", 7)))
	Expect(t, "counted", counted(r), map[string]uint64{"retry": 1})
	Expect(t, "notices", r.Notices(), []proxy.Notice{})
}

// A client that sends equal messages anyway, such as heartbeats, is not taken for one that retries elsewhere.
func TestHeartbeatsAreNoException(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ before, open string }{"sent before": {"aa", "a"}, "open together": {"", "aa"}, "among recurring values": {"", "abbccddee"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := NewRig(t)
			client := r.Dial(t)
			for _, beat := range c.before {
				write(client, Plain(2, string(beat), 7))
			}
			r.HangUp(t, client, Plain(0, c.open, 7))
			write(r.Dial(t), Plain(1, "a", 7))
			Expect(t, "counted", counted(r), map[string]uint64{})
			Expect(t, "notices", r.Notices(), []proxy.Notice{})
		})
	}
}

// Without filling, ids are lost with their STATE_DIR. That matters only if the topic has messages from before.
func TestIDsFromBeforeTheStartAreMissed(t *testing.T) {
	t.Parallel()
	first := NewRuledRig(t)
	for _, values := range []string{"a", "b"} {
		write(first.Dial(t), Plain(0, values, Recent))
	}
	Expect(t, "notices of the first process", first.Notices(), []proxy.Notice{})
	next := NewRigBefore(t, first.Broker, first.Broker.ListenAddrs(), ByContent, NotFilling)
	next.WatchEarlierIDs()
	write(next.Dial(t), Plain(0, "c", Recent))
	next.Logged(t, notice.IDsFromBefore.Text)
}

// A producer whose batches all fail, or are all repeats, is the one that a user looks for on the page.
func TestProducersThatStoreNothingAreListed(t *testing.T) {
	t.Parallel()
	listed := func(r *Rig, name string) bool {
		all, _ := r.ProducerStates()
		return slices.ContainsFunc(all, func(p proxy.ProducerState) bool { return p.ClientID == name && p.Topic == Topic })
	}
	r := NewRig(t)
	r.FailNext(nil, 19, false)
	r.DialAs(t, r.BrokerAddr, "refused").Produce(ProduceRequest(9, 1, Plain(0, "a", 7)))
	Expect(t, "the refused one is listed", listed(r, "refused"), true)
	r = NewRuledRig(t)
	write(r.Dial(t), Plain(0, "a", Recent))
	write(r.DialAs(t, r.BrokerAddr, "repeating"), Plain(0, "a", Recent))
	Expect(t, "the repeating one is listed", listed(r, "repeating"), true)
}

// One conflict can be a lost message, so the page must not wait for many.
func TestTheFirstConflictIsNoticed(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) {
		ByContent(c)
		c.IDs.Rules[0].By, c.IDs.Rules[0].Header = records.ByHeader, "id"
	})
	for _, value := range []string{"a", "b"} {
		b := Plain(0, value, Recent)
		b.IDs = "1"
		write(r.Dial(t), b)
	}
	Expect(t, "topic", r.SaidOnce(t, "sends messages with a known id", "remove conflict=drop").Topic, Topic)
	Expect(t, "counted", counted(r), map[string]uint64{"conflicts": 1, "unknown_offset": 1})
}
