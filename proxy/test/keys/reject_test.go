package proxy

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/test/redis"
)

var rejecting = ruled(keyed.Rule{Parts: "json:id", RejectConflicts: true, RejectMissing: true})

// rejected sends a batch that must get INVALID_RECORD. It returns the indexes of the records that the
// answer names. Their messages must have a word.
func (c *testClient) rejected(v valued, version int16, word string) (indexes []int32) {
	c.t.Helper()
	told := c.ask(v.request(version, -1)).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	expect(c.t, v.words, []int64{int64(told.ErrorCode), told.BaseOffset}, []int64{int64(wire.InvalidRecord), -1})
	for _, e := range told.ErrorRecords {
		if indexes = append(indexes, e.RelativeOffset); !strings.Contains(*e.ErrorMessage, word) || !strings.Contains(*told.ErrorMessage, word) {
			c.t.Errorf("%q and %q lack %q", *e.ErrorMessage, *told.ErrorMessage, word)
		}
	}
	return indexes
}

// sameSums returns two words with the same id whose records have the same 16-bit sum.
func sameSums(t *testing.T) (one, other string) {
	seen := make(map[uint16]string)
	for n := 0; ; n++ {
		other = fmt.Sprint("s=", n)
		decoded, err := records.Decode(valued{words: other}.request(9, 1).Topics[0].Partitions[0].Records)
		if err != nil {
			t.Fatal(err)
		}
		all, _ := decoded.Keys(&records.Identity{By: records.ByParts, Parts: "json:id"})
		if one = seen[all[0].Sum]; one != "" {
			return one, other
		}
		seen[all[0].Sum] = other
	}
}

// A known id with other content gets INVALID_RECORD. Nothing of its batch is stored, or stays claimed.
func TestConflictIsRejected(t *testing.T) {
	inBothStores(t, func(t *testing.T, store func(*Config)) {
		r := newRig(t, store, rejecting)
		c := r.dial(t)
		one, other := sameSums(t)
		expect(t, "first", r.persist(t, valued{words: "a=1 " + one}), 0)
		expect(t, "known", c.rejected(valued{words: "b=1 a=2 a=1 " + other}, 9, "conflict=reject"), []int32{1, 3})
		expect(t, "version 8", c.rejected(valued{words: "a=2"}, 8, "conflict=reject"), []int32{0})
		expect(t, "version 7", len(c.rejected(valued{words: "a=2"}, 7, "")), 0)
		expect(t, "in one batch", c.rejected(valued{words: "c=1 c=1 c=2"}, 9, "conflict=reject"), []int32{2})
		expect(t, "log end, and pending keys", []int64{c.end(0), int64(r.KeyStats().Pending)}, []int64{2, 0})
		expect(t, "other content for the ids of refused batches", c.code(valued{words: "b=2 c=2", partition: 1}), 0)
		expect(t, "true repeats", c.code(valued{words: "a=1 b=2 b=2 " + one}), 0)
		expect(t, "log ends", c.ends(2), []int64{2, 2})
		expect(t, "counted", r.Stats().KeysRejected.Load(), 5)
		r.logged(t, "a rule refuses records")
	})
}

// An id is only pending. Other content must not fill its slot. Once Kafka has refused the first, the id is free.
func TestConflictWithAPendingID(t *testing.T) {
	inBothStores(t, func(t *testing.T, store func(*Config)) {
		r := newRig(t, store, rejecting)
		c := r.dial(t)
		expect(t, "another one", r.persist(t, valued{words: "x=1"}), 0)
		r.refuseNext(wire.RequestTimedOut)
		expect(t, "in doubt", c.code(valued{words: "a=1 b=1"}), wire.RequestTimedOut)
		expect(t, "other content", c.rejected(valued{words: "a=2 b=1"}, 9, "conflict=reject"), []int32{0})
		expect(t, "a part of the first", r.persist(t, valued{words: "a=1"}), 0)
		expect(t, "the rest can't be stored any more, so it may change", r.persist(t, valued{words: "b=2"}), 0)
		r.refuseNext(wire.MessageTooLarge)
		expect(t, "refused", c.code(valued{words: "c=1"}), wire.MessageTooLarge)
		expect(t, "corrected", r.persist(t, valued{words: "c=2"}), 0)
		expect(t, "the old one", c.rejected(valued{words: "c=1"}, 9, "conflict=reject"), []int32{0})
		expect(t, "log end", c.end(0), 4)
	})
}

// The contents outlive a kill, and are known to other Oncegates.
func TestConflictThroughAnotherOncegate(t *testing.T) {
	t.Parallel()
	one, other := sameSums(t)
	for _, where := range []string{"STATE_DIR", "store", "rebuild"} {
		dir, server := t.TempDir(), redis.Start(t)
		keep := func(c *Config) {
			if where == "store" {
				sharing(t, server)(c)
			}
			if c.Keys.Rebuild = where == "rebuild"; where == "STATE_DIR" {
				c.Keys.Journal.Dir, c.Keys.Journal.Log = dir, zap.NewNop()
			}
		}
		before := newRig(t, keep, rejecting)
		expect(t, where, before.persist(t, valued{words: one}), 0)
		before.refuseNext(wire.RequestTimedOut)
		expect(t, "in doubt", before.dial(t).code(valued{words: "p=1"}), wire.RequestTimedOut)
		dir = copyOfState(t, dir)
		r := newRigBefore(t, before.broker, before.broker.ListenAddrs(), keep, rejecting)
		expect(t, where+": stored", r.persist(t, valued{words: other}), wire.InvalidRecord)
		if where != "rebuild" {
			expect(t, where+": pending", r.persist(t, valued{words: "p=2"}), wire.InvalidRecord)
		}
		expect(t, where+": true repeats", r.persist(t, valued{words: "p=1 " + one}), 0)
		expect(t, where+": log end", r.direct(t).end(0), 2)
	}
}

// A refused batch uses up no sequences, as with a broker. Those behind it fail. Java, librdkafka and
// sarama go on with a new epoch; franz-go and kafkajs use the sequences again.
func TestIdempotentProducerGoesOnAfterARejection(t *testing.T) {
	inBothStores(t, func(t *testing.T, store func(*Config)) {
		for _, bad := range []string{"a=2", "=1"} {
			for epoch, first := range []int32{1, 0} {
				r := newRig(t, store, rejecting)
				c := r.dial(t)
				pid := c.producerID()
				expect(t, "first", r.persist(t, valued{words: "a=1", pid: pid}), 0)
				expect(t, "refused", c.rejected(valued{words: "b=1 " + bad, pid: pid, first: 1}, 9, "=reject"), []int32{1})
				expect(t, "the one behind has a success", c.code(valued{words: "c=1", pid: pid, first: 3}) == 0, false)
				for i, word := range []string{"b=1", "c=1"} {
					for range 2 {
						expect(t, word, c.code(valued{words: word, pid: pid, epoch: int16(epoch), first: first + int32(i)}), 0)
					}
				}
				expect(t, "log end", c.end(0), 3)
			}
		}
	})
}

func TestFranzGoAfterARejection(t *testing.T) {
	inBothStores(t, func(t *testing.T, store func(*Config)) {
		r := newRig(t, store, rejecting)
		client := r.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for _, word := range []string{"a=1", "a=2", "b=1", "=1", "a=1", "c=1"} {
			var want error
			if word == "a=2" || word == "=1" {
				want = kerr.InvalidRecord
			}
			got := client.ProduceSync(t.Context(), &kgo.Record{Value: valueFor(word)}).FirstErr()
			expect(t, word, errors.Is(got, want), true)
		}
		expect(t, "log end", r.direct(t).end(0), 3)
	})
}

// A record without an id gets INVALID_RECORD. A delete passes.
func TestMissingIDIsRejected(t *testing.T) {
	inBothStores(t, func(t *testing.T, store func(*Config)) {
		r := newRig(t, store, rejecting)
		c := r.dial(t)
		expect(t, "without an id", c.rejected(valued{words: "a=1 =1 - =2"}, 9, "json:id"), []int32{1, 3})
		expect(t, "deletes", []int16{r.persist(t, valued{words: "a=2 -"}), r.persist(t, valued{words: "-"})}, []int16{0, 0})
		expect(t, "log end", c.end(0), 3)
		many := c.ask(valued{words: strings.Repeat("=1 ", 1000)}.request(9, -1)).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorRecords
		expect(t, "a long list has few messages", len(many) == 1000 && many[999].ErrorMessage == nil, true)
	})
}

// With acks=0 the connection is closed, as a broker does. With observe nothing is refused.
func TestRejectionWithoutAnswers(t *testing.T) {
	inBothStores(t, func(t *testing.T, store func(*Config)) {
		r := newRig(t, store, rejecting)
		expect(t, "first", r.persist(t, valued{words: "a=1"}), 0)
		for _, words := range []string{"b=1 a=2", "b=1 =1"} {
			c := r.dial(t)
			c.send(valued{words: words}.request(9, 0))
			c.mustBeClosed()
		}
		r.logged(t, "a rule has refused a batch with acks=0")
		expect(t, "log end", r.direct(t).end(0), 1)
		r.SetKeyRules([]keyed.Rule{{Topics: testTopic, By: records.ByParts, Parts: "json:id", RejectConflicts: true, RejectMissing: true, Observe: true}})
		expect(t, "observed", r.persist(t, valued{words: "a=2 a=3 =1"}), 0)
		expect(t, "log end", r.direct(t).end(0), 4)
	})
}
