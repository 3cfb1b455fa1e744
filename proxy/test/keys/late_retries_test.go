package proxy

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/keystore"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/redis"
)

// recent is a timestamp that is too new for brokers to forget its producer.
var recent = time.Now().UnixMilli()

// newDoubtingRig returns a rig, and a function that stores a batch but gets an error for it.
func newDoubtingRig(t *testing.T) (*rig, func(testBatch)) {
	r, l := newLyingRig(t, func(_, answer []byte) ([]byte, bool) { return errorInstead(answer, 7), false }, byContent)
	return r, func(b testBatch) {
		t.Helper()
		l.once()
		expect(t, "first", r.dial(t).produce(produceRequest(9, 1, b)), []answerOf{{0, 7, -1}})
	}
}

// A retry has its records in another order. Nobody knows which order the log has.
func TestKeysInAnotherOrder(t *testing.T) {
	t.Parallel()
	r, doubt := newDoubtingRig(t)
	doubt(plain(0, "ab", recent))
	expect(t, "retry", r.insist(t, plain(0, "ba", recent)), answerOf{0, 0, -1})
	expect(t, "one of them", r.insist(t, plain(0, "a", recent)), answerOf{0, 0, -1})
}

// Brokers forget a producer by the timestamps of its records. If these are old, the brokers may
// fill the slot again at any time. So the log is read first.
func TestKeysWithOldTimestamps(t *testing.T) {
	t.Parallel()
	r, doubt := newDoubtingRig(t)
	doubt(plain(0, "ab", 1000))
	produced := r.countProduces()
	expect(t, "retry", r.insist(t, plain(0, "ab", 1000)), answerOf{0, 0, 0})
	expect(t, "Produce requests", produced(), 0)
}

// The same holds if the old record comes again beside a new one.
func TestOldKeyBesideANewOne(t *testing.T) {
	t.Parallel()
	r, doubt := newDoubtingRig(t)
	doubt(plain(0, "a", 1000))
	retry := plain(0, "ba", recent)
	retry.older = recent - 1000
	produced := r.countProduces()
	expect(t, "retry", r.insist(t, retry).code, 0)
	expect(t, "Produce requests", produced(), 1) // for b
	expect(t, "log end", r.dial(t).end(0), 2)
}

// Kafka has deleted the records at which the search for a slot begins. The slot is still there.
func TestKeysBehindDeletedRecords(t *testing.T) {
	t.Parallel()
	r, doubt := newDoubtingRig(t)
	r.insist(t, plain(0, "x", recent))
	doubt(plain(0, "ab", recent))
	if _, err := kadm.NewClient(r.client(t)).DeleteRecords(t.Context(), kadm.Offsets{testTopic: {0: {Topic: testTopic, At: 1}}}); err != nil {
		t.Fatal(err)
	}
	expect(t, "retry", r.insist(t, plain(0, "b", recent)), answerOf{0, 0, 2})
	expect(t, "log end", r.direct(t).end(0), 3)
}

// Others may write much while Oncegate writes nothing. A search would end before it reaches the
// next slot, so that slot must not name the old end of the log.
func TestKeysAfterAPause(t *testing.T) {
	t.Parallel()
	r, doubt := newDoubtingRig(t)
	r.insist(t, plain(0, "x", recent))
	r.direct(t).produce(produceRequest(9, 1, plain(0, "others", recent)))
	for i := range 2 {
		r.keys.Sweep(time.Now().Add(time.Duration(i+1)*2*time.Minute), 0, 0)
	}
	doubt(plain(0, "ab", recent))
	expect(t, "where a search begins", r.claimOf(t).Slot.From, 7)
}

// Compaction has removed the first record of a slot. The other one counts as stored.
func TestKeysInACompactedSlot(t *testing.T) {
	t.Parallel()
	r, doubt := newDoubtingRig(t)
	doubt(plain(0, "ab", recent))
	b, slot := plain(0, "b", recent), r.claimOf(t).Slot
	b.pid, b.epoch, b.first = slot.ProducerID, slot.Epoch, slot.First
	left := b.encode()
	binary.BigEndian.PutUint32(left[23:], 1) // the last offset stays
	r.broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		a := req.ResponseKind().(*kmsg.FetchResponse)
		a.Topics = []kmsg.FetchResponseTopic{{Topic: testTopic, Partitions: []kmsg.FetchResponseTopicPartition{{HighWatermark: 2, RecordBatches: left}}}}
		return a, nil, true
	})
	expect(t, "retry", r.insist(t, plain(0, "b", recent)), answerOf{0, 0, -1})
	expect(t, "log end", r.direct(t).end(0), 2)
}

// An Oncegate stored a message, and was killed before it told the shared store. After the window,
// an equal message is a new one all the same.
func TestKeysOfContentEndWithTheWindow(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	for age, want := range map[time.Duration]int64{time.Minute: 1, 2 * time.Hour: 2} {
		r := newRig(t, sharing(t, server), func(c *Config) { c.Keys.Rules[0].By = records.ByContent })
		r.insist(t, plain(1, "x", recent)) // now the topic's id is known
		id, c, b := r.kafka.Topics().ID([]byte(testTopic), [16]byte{}), r.direct(t), plain(0, "a", recent)
		b.pid, b.epoch, b.first = c.producerID(), 0, 0
		decoded, _ := records.Decode(b.encode())
		left := &keystore.Batch{Slot: keys.Slot{Topic: id, ProducerID: b.pid}, At: time.Now().Add(-age).UnixMilli()}
		left.Records, _ = decoded.Keys(&records.Identity{By: records.ByContent, Header: "id", Scope: string(id[:])})
		if err := r.keys.Store.Claim(t.Context(), []*keystore.Batch{left}); err != nil {
			t.Fatal(err)
		}
		c.produce(produceRequest(9, -1, b))
		expect(t, "an equal message", r.insist(t, plain(0, "a", recent)).code, 0)
		expect(t, "log end", c.end(0), want)
	}
}

// Older versions of sarama leave the newest timestamp of a batch at −1. Its records are not old, so
// a retry needs no search, which takes half a second for each partition.
func TestKeysWithoutANewestTimestamp(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t)
	c, req := r.dial(t), produceRequest(9, 1, plain(0, "a", recent))
	const maxTimestampAt = 35
	batch := req.Topics[0].Partitions[0].Records
	binary.BigEndian.PutUint64(batch[maxTimestampAt:], 1<<64-1)
	wire.SealBatch(batch)
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 6), nil, true })
	r.broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		t.Error("the log is searched")
		return nil, nil, false
	})
	expect(t, "first", c.produce(req)[0].code, 6)
	expect(t, "retry", c.produce(req)[0].code, 0)
}

// Oncegate's user may not read the topic. A retry may then be stored twice, but it must not fail for
// ever, whatever its timestamps are.
func TestKeysWithoutRead(t *testing.T) {
	t.Parallel()
	for _, timestamp := range []int64{recent, 1000} {
		r, doubt := newDoubtingRig(t)
		doubt(plain(0, "ab", timestamp))
		r.broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.broker.KeepControl()
			a := req.ResponseKind().(*kmsg.FetchResponse)
			a.Topics = []kmsg.FetchResponseTopic{{Topic: testTopic, Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: 29}}}}
			return a, nil, true
		})
		expect(t, "retry", r.insist(t, plain(0, "a", timestamp)).code, 0)
		expect(t, "lines in the log", r.logs.FilterMessageSnippet("needs READ").Len(), 1)
	}
}
