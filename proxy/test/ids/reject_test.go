package ids_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/redis"
)

var rejecting = Ruled(idtable.Rule{Parts: "json:id", RejectConflicts: true, RejectMissing: true})

// rejected sends a batch that must get INVALID_RECORD. It returns the indexes of the records that the
// answer names. Their messages must have a word.
func rejected(c *Client, v Valued, version int16, word string) (indexes []int32) {
	c.T.Helper()
	told := c.Ask(v.Request(version, -1)).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	Expect(c.T, v.Words, []int64{int64(told.ErrorCode), told.BaseOffset}, []int64{int64(wire.InvalidRecord), -1})
	for _, e := range told.ErrorRecords {
		if indexes = append(indexes, e.RelativeOffset); !strings.Contains(*e.ErrorMessage, word) || !strings.Contains(*told.ErrorMessage, word) {
			c.T.Errorf("%q and %q lack %q", *e.ErrorMessage, *told.ErrorMessage, word)
		}
	}
	return indexes
}

// sameSums returns two words with the same id whose records have the same 16-bit sum.
func sameSums(t *testing.T) (one, other string) {
	seen := make(map[uint16]string)
	for n := 0; ; n++ {
		other = fmt.Sprint("s=", n)
		decoded, err := records.Decode(Valued{Words: other}.Request(9, 1).Topics[0].Partitions[0].Records)
		if err != nil {
			t.Fatal(err)
		}
		all, _ := decoded.IDs(&records.Identity{By: records.ByParts, Parts: "json:id"})
		if one = seen[all[0].Sum]; one != "" {
			return one, other
		}
		seen[all[0].Sum] = other
	}
}

// A known id with other content gets INVALID_RECORD. Nothing of its batch is stored, or stays claimed.
func TestConflictIsRejected(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := NewRig(t, store, rejecting)
		c := r.Dial(t)
		one, other := sameSums(t)
		Expect(t, "first", persist(r, t, Valued{Words: "a=1 " + one}), 0)
		Expect(t, "known", rejected(c, Valued{Words: "b=1 a=2 a=1 " + other}, 9, "conflict=reject"), []int32{1, 3})
		Expect(t, "version 8", rejected(c, Valued{Words: "a=2"}, 8, "conflict=reject"), []int32{0})
		Expect(t, "version 7", len(rejected(c, Valued{Words: "a=2"}, 7, "")), 0)
		Expect(t, "in one batch", rejected(c, Valued{Words: "c=1 c=1 c=2"}, 9, "conflict=reject"), []int32{2})
		Expect(t, "log end, and pending keys", []int64{c.End(0), int64(r.IDStats().Pending)}, []int64{2, 0})
		Expect(t, "other content for the ids of refused batches", c.Code(Valued{Words: "b=2 c=2", Partition: 1}), 0)
		Expect(t, "true repeats", c.Code(Valued{Words: "a=1 b=2 b=2 " + one}), 0)
		Expect(t, "log ends", c.Ends(2), []int64{2, 2})
		Expect(t, "counted", r.Stats().IDsRejected.Load(), 5)
		r.Logged(t, "a rule refuses messages")
	})
}

// An id is only pending. Other content must not fill its slot. Once Kafka has refused the first, the id is free.
func TestConflictWithAPendingID(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := NewRig(t, store, rejecting, NotFilling)
		c := r.Dial(t)
		Expect(t, "another one", persist(r, t, Valued{Words: "x=1"}), 0)
		refuseNext(r, InDoubt)
		Expect(t, "in doubt", c.Code(Valued{Words: "a=1 b=1"}), InDoubt)
		Expect(t, "other content", rejected(c, Valued{Words: "a=2 b=1"}, 9, "conflict=reject"), []int32{0})
		Expect(t, "a part of the first", persist(r, t, Valued{Words: "a=1"}), 0)
		Expect(t, "the rest can't be stored any more, so it may change", persist(r, t, Valued{Words: "b=2"}), 0)
		refuseNext(r, wire.MessageTooLarge)
		Expect(t, "refused", c.Code(Valued{Words: "c=1"}), wire.MessageTooLarge)
		Expect(t, "corrected", persist(r, t, Valued{Words: "c=2"}), 0)
		Expect(t, "the old one", rejected(c, Valued{Words: "c=1"}, 9, "conflict=reject"), []int32{0})
		Expect(t, "log end", c.End(0), 4)
	})
}

// A receipt recognises the retry of the value without an id, so the rule gets only the rest of the batch. The client must hear
// that the rest is rejected.
func TestConflictBesideARetry(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r, lie := NewLyingRig(t, WithCode(InDoubt), store, Ruled(idtable.Rule{Parts: "json:id", RejectConflicts: true}))
		c := r.Dial(t)
		Expect(t, "first", persist(r, t, Valued{Words: "a=1"}), 0)
		lie.Once()
		Expect(t, "in doubt", c.Code(Valued{Words: "=1 b=1"}), InDoubt)
		Expect(t, "its retry, with new records", rejected(c, Valued{Words: "=1 b=1 c=1 a=2"}, 9, "conflict=reject"), []int32{3})
		Expect(t, "log end", c.End(0), 3)
		Expect(t, "without the conflict", persist(r, t, Valued{Words: "=1 b=1 c=1"}), 0)
		Expect(t, "log end", c.End(0), 4)
	})
}

// The contents outlive a kill, and are known to other Oncegates.
func TestConflictThroughAnotherOncegate(t *testing.T) {
	t.Parallel()
	one, other := sameSums(t)
	for _, where := range []string{"STATE_DIR", "store", "rebuild"} {
		dir, server := t.TempDir(), redis.Start(t)
		keep := func(c *proxy.Config) {
			if where == "store" {
				Sharing(t, server)(c)
			}
			if c.IDs.Rebuild = where == "rebuild"; where == "STATE_DIR" {
				c.IDs.Journal.Dir, c.IDs.Journal.Log = dir, zap.NewNop()
			}
		}
		before := NewRig(t, keep, rejecting)
		Expect(t, where, persist(before, t, Valued{Words: one}), 0)
		refuseNext(before, InDoubt)
		Expect(t, "in doubt", before.Dial(t).Code(Valued{Words: "p=1"}), InDoubt)
		dir = copyOfState(t, dir)
		r := NewRigBefore(t, before.Broker, before.Broker.ListenAddrs(), keep, rejecting)
		Expect(t, where+": stored", persist(r, t, Valued{Words: other}), wire.InvalidRecord)
		if where != "rebuild" {
			Expect(t, where+": pending", persist(r, t, Valued{Words: "p=2"}), wire.InvalidRecord)
		}
		Expect(t, where+": true repeats", persist(r, t, Valued{Words: "p=1 " + one}), 0)
		Expect(t, where+": log end", r.Direct(t).End(0), 2)
	}
}

// A refused batch uses up no sequences, as with a broker. Those behind it fail. Java, librdkafka and
// sarama go on with a new epoch; franz-go and kafkajs use the sequences again.
func TestIdempotentProducerGoesOnAfterARejection(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		for _, bad := range []string{"a=2", "=1"} {
			for epoch, first := range []int32{1, 0} {
				r := NewRig(t, store, rejecting)
				c := r.Dial(t)
				pid := c.ProducerID()
				Expect(t, "first", persist(r, t, Valued{Words: "a=1", PID: pid}), 0)
				Expect(t, "refused", rejected(c, Valued{Words: "b=1 " + bad, PID: pid, First: 1}, 9, "=reject"), []int32{1})
				Expect(t, "the one behind has a success", c.Code(Valued{Words: "c=1", PID: pid, First: 3}) == 0, false)
				for i, word := range []string{"b=1", "c=1"} {
					for range 2 {
						Expect(t, word, c.Code(Valued{Words: word, PID: pid, Epoch: int16(epoch), First: first + int32(i)}), 0)
					}
				}
				Expect(t, "log end", c.End(0), 3)
			}
		}
	})
}

func TestFranzGoAfterARejection(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := NewRig(t, store, rejecting)
		client := r.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for _, word := range []string{"a=1", "a=2", "b=1", "=1", "a=1", "c=1"} {
			var want error
			if word == "a=2" || word == "=1" {
				want = kerr.InvalidRecord
			}
			got := client.ProduceSync(t.Context(), &kgo.Record{Value: ValueFor(word)}).FirstErr()
			Expect(t, word, errors.Is(got, want), true)
		}
		Expect(t, "log end", r.Direct(t).End(0), 3)
	})
}

// A record without an id gets INVALID_RECORD. A delete passes.
func TestMissingIDIsRejected(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := NewRig(t, store, rejecting)
		c := r.Dial(t)
		Expect(t, "without an id", rejected(c, Valued{Words: "a=1 =1 - =2"}, 9, "json:id"), []int32{1, 3})
		Expect(t, "deletes", []int16{persist(r, t, Valued{Words: "a=2 -"}), persist(r, t, Valued{Words: "-"})}, []int16{0, 0})
		Expect(t, "log end", c.End(0), 3)
		many := c.Ask(Valued{Words: strings.Repeat("=1 ", 1000)}.Request(9, -1)).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorRecords
		Expect(t, "a long list has few messages", len(many) == 1000 && many[999].ErrorMessage == nil, true)
	})
}

// With acks=0 the connection is closed, as a broker does. With observe nothing is refused.
func TestRejectionWithoutAnswers(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := NewRig(t, store, rejecting)
		Expect(t, "first", persist(r, t, Valued{Words: "a=1"}), 0)
		for _, words := range []string{"b=1 a=2", "b=1 =1"} {
			c := r.Dial(t)
			c.Send(Valued{Words: words}.Request(9, 0))
			c.MustBeClosed()
		}
		r.Logged(t, "messages with acks=0 were not stored")
		Expect(t, "log end", r.Direct(t).End(0), 1)
		r.SetRules([]idtable.Rule{{Topics: Topic, By: records.ByParts, Parts: "json:id", RejectConflicts: true, RejectMissing: true, Observe: true}})
		Expect(t, "observed", persist(r, t, Valued{Words: "a=2 a=3 =1"}), 0)
		Expect(t, "log end", r.Direct(t).End(0), 4)
	})
}
