package proxy

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/counts"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/test/tap"
)

// counted returns the counters of messages that are not zero.
func (r *rig) counted() map[string]uint64 {
	m := counts.Of(r.Stats())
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
func (c *testClient) write(b testBatch) {
	c.t.Helper()
	expect(c.t, "error code", c.produce(produceRequest(9, 1, b))[0].code, 0)
}

func withRecordKey(b testBatch) testBatch {
	b.keyed = true
	return b
}

// cutRig loses the first Produce request on its way to the broker, or only its answer.
func cutRig(t *testing.T, stored bool, change ...func(*Config)) *rig {
	broker := newBroker(t)
	var produces atomic.Int32
	addr := listenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if x.Key != kmsg.Produce || produces.Add(1) > 1 {
			x.Pass()
			return
		}
		if stored {
			x.Forward()
		}
		x.Cut()
	}))
	r := newRigBefore(t, broker, []string{addr}, change...)
	r.addr = r.Addr().String()
	return r
}

// A duplicate counts as stopped if Kafka alone would have stored it. Messages are counted, not batches.
func TestStoppedDuplicatesAreCounted(t *testing.T) {
	t.Parallel()
	type want = map[string]uint64
	check := func(name string, wanted want, story func(t *testing.T) *rig) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			expect(t, "counted", story(t).counted(), wanted)
		})
	}
	idempotent := func(c *testClient, values string) testBatch {
		return testBatch{pid: c.producerID(), values: values, timestamp: recent}
	}
	for name, change := range map[string]func(*Config){"no rule": func(*Config) {}, "a rule": byContent} {
		check("a lost answer, "+name, want{"sent again": 3}, func(t *testing.T) *rig {
			r := cutRig(t, true, change)
			r.dial(t).write(plain(0, "abc", recent))
			return r
		})
		check("a lost request, "+name, want{"unsure": 3}, func(t *testing.T) *rig {
			r := cutRig(t, false, change)
			r.dial(t).write(plain(0, "abc", recent))
			return r
		})
		check("a lost answer with idempotence, "+name, want{"idempotent": 3}, func(t *testing.T) *rig {
			r := cutRig(t, true, change)
			c := r.dial(t)
			c.write(idempotent(c, "abc"))
			return r
		})
		check("a retry with idempotence, "+name, want{"idempotent": 3}, func(t *testing.T) *rig {
			r := newRig(t, change)
			c := r.dial(t)
			b := idempotent(c, "abc")
			c.write(b)
			c.write(b)
			return r
		})
	}
	check("another idempotent producer's repeats", want{"id": 3}, func(t *testing.T) *rig {
		r := newKeyedRig(t)
		for _, values := range []string{"abc", "abcd"} {
			c := r.dial(t)
			c.write(idempotent(c, values))
		}
		return r
	})
	check("a retry beside a new message", want{"retry": 2}, func(t *testing.T) *rig {
		r := newRig(t)
		r.hangUp(t, r.dial(t), plain(0, "ab", 7))
		r.dial(t).write(plain(0, "abc", 7))
		return r
	})
	for stored, as := range map[bool]string{true: "id", false: "unsure"} {
		check("a retry of pending ids in another partition: "+as, want{as: 2, "unknown_offset": 2}, func(t *testing.T) *rig {
			r, l := newLyingRig(t, withCode(7), byContent)
			r.failNext(l, 7, stored)
			c := r.dial(t)
			expect(t, "first", c.produce(produceRequest(9, 1, plain(0, "ab", recent)))[0].code, 7)
			c.write(plain(1, "ab", recent))
			return r
		})
	}
	for stored, as := range map[bool]string{true: "retry", false: "unsure"} {
		for _, again := range []string{"ab", "abc"} {
			check("a retry after an error: "+as+" "+again, want{as: 2}, func(t *testing.T) *rig {
				r := errorRig(t, 7, stored)
				c := r.dial(t)
				expect(t, "first", c.produce(produceRequest(9, 1, plain(0, "ab", 7)))[0].code, 7)
				c.write(plain(0, again, 7))
				return r
			})
		}
	}
}

// Each exception that can be seen is counted, and is a notice for its client and topic.
func TestExceptionsAreNoticed(t *testing.T) {
	t.Parallel()
	check := func(e counts.Exception, messages uint64, story func(t *testing.T) *rig) {
		words := counts.Exceptions[e]
		t.Run(words.Name, func(t *testing.T) {
			t.Parallel()
			r := story(t)
			expect(t, "messages", r.counted()[words.Name], messages)
			if n := r.saidOnce(t, words.What, words.Remedy); n.Topic != testTopic || n.ClientID == "" {
				t.Errorf("the notice is %+v", n)
			}
		})
	}
	check(counts.OtherPartition, 2, func(t *testing.T) *rig {
		r := newRig(t)
		r.hangUp(t, r.dial(t), plain(0, "abc", 7))
		r.dial(t).write(plain(1, "abx", 7))
		r.dial(t).write(plain(1, "ab", 7)) // new messages
		expect(t, "log ends", r.dial(t).ends(2), []int64{3, 5})
		return r
	})
	check(counts.OtherClient, 2, func(t *testing.T) *rig {
		r := newRig(t)
		r.hangUp(t, r.dial(t), plain(0, "ab", 7))
		r.dialAs(t, r.addr, "producer-2").write(plain(0, "ab", 7))
		return r
	})
	check(counts.TooLate, 2, func(t *testing.T) *rig {
		r := newRig(t)
		r.hangUp(t, r.dial(t), plain(0, "ab", 7))
		r.receipts.Sweep(time.Now().Add(r.cfg.InDoubtTTL + time.Second))
		r.dial(t).write(plain(0, "ab", 7))
		return r
	})
	check(counts.NewerValue, 1, func(t *testing.T) *rig {
		r := newRig(t)
		r.hangUp(t, r.dial(t), withRecordKey(plain(0, "a", 7)))
		c := r.dial(t)
		c.write(withRecordKey(plain(0, "b", 7)))
		c.write(withRecordKey(plain(0, "a", 7)))
		return r
	})
	check(counts.Unreadable, 1, func(t *testing.T) *rig {
		r := errorRig(t, 7, true)
		r.forbidReading()
		c := r.dial(t)
		c.produce(produceRequest(9, 1, plain(0, "ab", 2)))
		c.write(plain(0, "b", 2))
		return r
	})
	check(counts.Deleted, 2, func(t *testing.T) *rig {
		r := newKeyedRig(t)
		c := r.dial(t)
		c.write(plain(0, "ab", recent))
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: testTopic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 2}}}}
		r.direct(t).ask(req)
		c.write(plain(0, "c", recent))
		c.write(plain(0, "c", recent)) // it is still there
		c.write(plain(0, "ab", recent))
		return r
	})
	check(counts.TooFewReplicas, 2, func(t *testing.T) *rig {
		r := newRig(t)
		for _, acks := range []int16{-1, 1} { // Kafka alone refuses the first, too
			r.failNext(nil, 19, false)
			r.dial(t).produce(produceRequest(9, acks, plain(0, "ab", 7)))
		}
		return r
	})
	check(counts.UnknownOffset, 2, func(t *testing.T) *rig {
		r := newKeyedRig(t)
		for _, values := range []string{"abc", "ab", "ac"} {
			r.dial(t).write(plain(0, values, recent))
		}
		return r
	})
}

// Equal messages are no exception unless one of them has had no success.
func TestEqualMessagesAreNoException(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.hangUp(t, r.dial(t), withRecordKey(plain(0, "a", 7)))
	r.dial(t).write(withRecordKey(plain(1, "a", 6))) // older than the first attempt
	c := r.dial(t)
	c.write(withRecordKey(plain(0, "a", 7)))
	c.conn.Close()
	eventually(t, "the retry has had its success", func() bool { return r.OpenCopies() == 0 })
	r.dial(t).write(withRecordKey(plain(0, "a", 7)))
	r.dial(t).write(withRecordKey(plain(1, "a", 7)))
	r.dialAs(t, r.addr, "other").write(withRecordKey(plain(0, "a", 7)))
	expect(t, "counted", r.counted(), map[string]uint64{"retry": 1})
	expect(t, "notices", r.Notices(), []Notice{})
}

// A client that sends equal messages anyway, such as heartbeats, is not taken for one that retries elsewhere.
func TestHeartbeatsAreNoException(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ before, open string }{"sent before": {"aa", "a"}, "open together": {"", "aa"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			client := r.dial(t)
			for _, beat := range c.before {
				client.write(plain(2, string(beat), 7))
			}
			r.hangUp(t, client, plain(0, c.open+strings.Repeat("x", 1000), 7)) // too large for a sample
			r.dial(t).write(plain(1, "a", 7))
			expect(t, "counted", r.counted(), map[string]uint64{})
			expect(t, "notices", r.Notices(), []Notice{})
		})
	}
}

// Ids that are only in memory are lost at a restart. That matters only if the topic has messages from before.
func TestIDsFromBeforeTheStartAreMissed(t *testing.T) {
	t.Parallel()
	first := newKeyedRig(t)
	for _, values := range []string{"a", "b"} {
		first.dial(t).write(plain(0, values, recent))
	}
	expect(t, "notices of the first process", first.Notices(), []Notice{})
	next := newRigBefore(t, first.broker, first.broker.ListenAddrs(), byContent)
	next.dial(t).write(plain(0, "a", recent))
	expect(t, "topic", next.saidOnce(t, "earlier messages whose ids", "STATE_DIR").Topic, testTopic)
}

// A producer whose batches all fail, or are all repeats, is the one that a user looks for on the page.
func TestProducersThatStoreNothingAreListed(t *testing.T) {
	t.Parallel()
	listed := func(r *rig, name string) bool {
		all, _ := r.ProducerStates()
		return slices.ContainsFunc(all, func(p ProducerState) bool { return p.ClientID == name && p.Topic == testTopic })
	}
	r := newRig(t)
	r.failNext(nil, 19, false)
	r.dialAs(t, r.addr, "refused").produce(produceRequest(9, 1, plain(0, "a", 7)))
	expect(t, "the refused one is listed", listed(r, "refused"), true)
	r = newKeyedRig(t)
	r.dial(t).write(plain(0, "a", recent))
	r.dialAs(t, r.addr, "repeating").write(plain(0, "a", recent))
	expect(t, "the repeating one is listed", listed(r, "repeating"), true)
}

// One conflict can be a lost message, so the page must not wait for many.
func TestTheFirstConflictIsNoticed(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) {
		byContent(c)
		c.Keys.Rules[0].By, c.Keys.Rules[0].Header = records.ByHeader, "id"
	})
	for _, value := range []string{"a", "b"} {
		b := plain(0, value, recent)
		b.ids = "1"
		r.dial(t).write(b)
	}
	expect(t, "topic", r.saidOnce(t, "sends new content", "conflict=reject").Topic, testTopic)
	expect(t, "counted", r.counted(), map[string]uint64{"conflicts": 1})
}
