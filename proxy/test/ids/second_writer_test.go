package ids_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
)

func paymentOf(id string, amount int) *kgo.Record {
	return &kgo.Record{Key: []byte(id), Value: fmt.Appendf(nil, `{"id":"%s","amount":%d}`, id, amount)}
}

// The topic gets second copies for each good reason, and then one from a producer that writes past the rule. Only the last is reported.
func TestASecondWriterIsSeen(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		past := podOn(t, fake.Start(t, kfake.SeedTopics(1, Topic, "skipped")))
		past.SendBatch(t, paymentOf("older than the rule", 1), paymentOf("older than the rule", 1))
		r := podOn(t, past.Broker, store, Ruled(idtable.Rule{Parts: "json:id", DeadLetter: "skipped"}))
		awaitWhole(t, r)
		r.SendBatch(t, paymentOf("conflict", 1), paymentOf("put back", 1), paymentOf("delivered", 1), paymentOf("deleted", 1), paymentOf("twice", 1))

		past.SendBatch(t, paymentOf("conflict", 2))
		putBack := paymentOf("put back", 1)
		putBack.Timestamp = time.Now().Add(-time.Minute)
		past.SendBatch(t, putBack)
		again := paymentOf("delivered", 1)
		again.Headers = []kgo.RecordHeader{{Key: "oncegate-again", Value: []byte("1")}}
		past.SendBatch(t, again)
		r.SendBatch(t, &kgo.Record{Key: []byte("deleted")})
		r.SendBatch(t, paymentOf("deleted", 1))
		end := r.Direct(t).End(0)
		Expect(t, "the control: all these are stored", end, 12)

		twice := paymentOf("twice", 1)
		twice.Timestamp = time.Now().Add(time.Minute) // so it is still fresh when a busy machine reads it
		past.SendBatch(t, twice)
		r.Logged(t, notice.StoredTwice.Text)
		Expect(t, "the first copy that is reported", r.Logs.FilterMessage("a message is a second copy").All()[0].ContextMap()["offset"], any(end))
	})
}

// No conflict was ever kept, so none can have been put back.
func TestASecondWriterWhoseCopiesDiffer(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		past := NewRig(t)
		r := podOn(t, past.Broker, store, Ruled(idtable.Rule{Parts: "json:id", KeepsConflicts: true}))
		awaitWhole(t, r)
		r.SendBatch(t, paymentOf("twice", 1))
		past.SendBatch(t, paymentOf("twice", 2))
		r.Logged(t, notice.StoredTwice.Text)
	})
}

func TestTheMemoryReadsOnlyWhatOthersWrite(t *testing.T) {
	t.Parallel()
	past := NewRig(t)
	r := podOn(t, past.Broker, ByHeader, DroppingConflicts)
	awaitWhole(t, r)
	Expect(t, "its own", stored(t, r, manyIDs(0, 20)), 20)
	fetches := countFetches(past.Broker)
	Expect(t, "another's, in another partition", stored(t, past, manyIDs(1, 30)), 30)
	Eventually(t, "they are read", func() bool { return r.IDStats().Stored == 50 })
	Expect(t, "reads", fetches.Load(), 1)
	Expect(t, "their repeats", stored(t, r, manyIDs(2, 30)), 0)
}

// A copy of another kind may be a conflict that was put back. One of the same kind can't, although conflicts were kept.
func TestASecondWriterIsSeenBesideKinds(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		past := podOn(t, fake.Start(t, kfake.SeedTopics(1, Topic, ownTopic)))
		r := podOn(t, past.Broker, store, Ruled(idtable.Rule{Parts: "json:id", KeepsConflicts: true}))
		awaitWhole(t, r)
		emit(r.Dial(t), "a1:paid b1:paid")
		emit(past.Direct(t), "a1:refunded")
		emit(past.Direct(t), "b1:paid")
		r.Logged(t, notice.StoredTwice.Text)
		Expect(t, "the first copy that is reported", r.Logs.FilterMessage("a message is a second copy").All()[0].ContextMap()["offset"], any(int64(3)))
	})
}
