package ids_test

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/store/redisstore"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// newDoubtingRig returns a rig, and a function that stores a batch but gets an error for it.
func newDoubtingRig(t *testing.T) (*Rig, func(Batch)) {
	r, l := NewLyingRig(t, WithCode(InDoubt), ByContent, NotFilling)
	return r, func(b Batch) {
		t.Helper()
		l.Once()
		Expect(t, "first", r.Dial(t).Produce(ProduceRequest(9, 1, b)), []Answer{{0, InDoubt, -1}})
	}
}

// A retry has its records in another order. Nobody knows which order the log has.
func TestIDsInAnotherOrder(t *testing.T) {
	t.Parallel()
	r, doubt := newDoubtingRig(t)
	doubt(Plain(0, "ab", Recent))
	Expect(t, "retry", r.Insist(t, Plain(0, "ba", Recent)), Answer{0, 0, -2})
	Expect(t, "one of them", r.Insist(t, Plain(0, "a", Recent)), Answer{0, 0, -1})
}

// Brokers forget a producer by the timestamps of its records. If these are old, the brokers may
// fill the slot again at any time. So the log is read first.
func TestIDsWithOldTimestamps(t *testing.T) {
	t.Parallel()
	r, doubt := newDoubtingRig(t)
	doubt(Plain(0, "ab", 1000))
	produced := r.CountProduces()
	Expect(t, "retry", r.Insist(t, Plain(0, "ab", 1000)), Answer{0, 0, 0})
	Expect(t, "Produce requests", produced(), 0)
}

// The same holds if the old record comes again beside a new one.
func TestOldIDBesideANewOne(t *testing.T) {
	t.Parallel()
	r, doubt := newDoubtingRig(t)
	doubt(Plain(0, "a", 1000))
	retry := Plain(0, "ba", Recent)
	retry.Older = Recent - 1000
	produced := r.CountProduces()
	Expect(t, "retry", r.Insist(t, retry).Code, 0)
	Expect(t, "Produce requests", produced(), 1) // for b
	Expect(t, "log end", r.Dial(t).End(0), 2)
}

// Kafka has deleted the records at which the search for a slot begins. The slot is still there.
func TestIDsBehindDeletedRecords(t *testing.T) {
	t.Parallel()
	r, doubt := newDoubtingRig(t)
	r.Insist(t, Plain(0, "x", Recent))
	doubt(Plain(0, "ab", Recent))
	if _, err := kadm.NewClient(r.Client(t)).DeleteRecords(t.Context(), kadm.Offsets{Topic: {0: {Topic: Topic, At: 1}}}); err != nil {
		t.Fatal(err)
	}
	Expect(t, "retry", r.Insist(t, Plain(0, "b", Recent)), Answer{0, 0, 2})
	Expect(t, "log end", r.Direct(t).End(0), 3)
}

// Others may write much while Oncegate writes nothing. A search would end before it reaches the
// next slot, so that slot must not name the old end of the log.
func TestIDsAfterAPause(t *testing.T) {
	t.Parallel()
	r, doubt := newDoubtingRig(t)
	r.Insist(t, Plain(0, "x", Recent))
	r.Direct(t).Produce(ProduceRequest(9, 1, Plain(0, "others", Recent)))
	for i := range 2 {
		r.IDs.Sweep(time.Now().Add(time.Duration(i+1)*2*time.Minute), 0, 0)
	}
	doubt(Plain(0, "ab", Recent))
	Expect(t, "where a search begins", claimOf(r, t).Slot.From, 7)
}

// Compaction has removed the first record of a slot. The other one counts as stored, at its true offset.
func TestIDsInACompactedSlot(t *testing.T) {
	t.Parallel()
	r, doubt := newDoubtingRig(t)
	doubt(Plain(0, "ab", Recent))
	b, slot := Plain(0, "b", Recent), claimOf(r, t).Slot
	b.PID, b.Epoch, b.First = slot.ProducerID, slot.Epoch, slot.First
	left := b.Encode()
	binary.BigEndian.PutUint32(left[23:], 1) // the last offset stays
	r.Broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		a := req.ResponseKind().(*kmsg.FetchResponse)
		a.Topics = []kmsg.FetchResponseTopic{{Topic: Topic, Partitions: []kmsg.FetchResponseTopicPartition{{HighWatermark: 2, RecordBatches: left}}}}
		return a, nil, true
	})
	Expect(t, "retry", r.Insist(t, Plain(0, "b", Recent)), Answer{0, 0, 1})
	Expect(t, "log end", r.Direct(t).End(0), 2)
}

// An Oncegate stored a message, and was killed before it told the shared store. After the window,
// an equal message is a new one all the same.
func TestIDsOfContentEndWithTheWindow(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	for age, want := range map[time.Duration]int64{time.Minute: 1, 2 * time.Hour: 2} {
		r := NewRig(t, Sharing(t, server), NotFilling, DroppingConflicts, func(c *proxy.Config) { c.IDs.Rules[0].By = records.ByContent })
		r.Insist(t, Plain(1, "x", Recent)) // now the topic's id is known
		id, c, b := r.Kafka.Topics().ID([]byte(Topic), [16]byte{}), r.Direct(t), Plain(0, "a", Recent)
		b.PID, b.Epoch, b.First = c.ProducerID(), 0, 0
		decoded, _ := records.Decode(b.Encode())
		left := &redisstore.Batch{Slot: ids.Slot{Topic: id, ProducerID: b.PID}, At: time.Now().Add(-age).UnixMilli()}
		left.Records, _ = decoded.IDs(&records.Identity{By: records.ByContent, Header: "id", Scope: string(id[:])})
		if err := r.IDs.Store.Claim(t.Context(), []*redisstore.Batch{left}); err != nil {
			t.Fatal(err)
		}
		c.Produce(ProduceRequest(9, -1, b))
		Expect(t, "an equal message", r.Insist(t, Plain(0, "a", Recent)).Code, 0)
		Expect(t, "log end", c.End(0), want)
	}
}

// Older versions of sarama leave the newest timestamp of a batch at −1. Its records are not old, so
// a retry needs no search, which takes half a second for each partition.
func TestIDsWithoutANewestTimestamp(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t, NotFilling)
	c, req := r.Dial(t), ProduceRequest(9, 1, Plain(0, "a", Recent))
	const maxTimestampAt = 35
	batch := req.Topics[0].Partitions[0].Records
	binary.BigEndian.PutUint64(batch[maxTimestampAt:], 1<<64-1)
	wire.SealBatch(batch)
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, InDoubt), nil, true })
	r.Broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		t.Error("the log is searched")
		return nil, nil, false
	})
	Expect(t, "first", c.Produce(req)[0].Code, InDoubt)
	Expect(t, "retry", c.Produce(req)[0].Code, 0)
}

// Oncegate's user may not read the topic. A retry may then be stored twice, but it must not fail for
// ever, whatever its timestamps are.
func TestIDsWithoutRead(t *testing.T) {
	t.Parallel()
	for _, timestamp := range []int64{Recent, 1000} {
		r, doubt := newDoubtingRig(t)
		doubt(Plain(0, "ab", timestamp))
		r.Broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			a := req.ResponseKind().(*kmsg.FetchResponse)
			a.Topics = []kmsg.FetchResponseTopic{{Topic: Topic, Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: 29}}}}
			return a, nil, true
		})
		Expect(t, "retry", r.Insist(t, Plain(0, "a", timestamp)).Code, 0)
		Expect(t, "lines in the log", r.Logs.FilterMessageSnippet("needs READ").Len(), 1)
	}
}
