package journal

import (
	"os"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/ids"
)

const hour = int64(time.Hour / time.Millisecond)

// openRuled opens ids for two rules. The topic "quiet" has a window of so many hours, the others have one.
func openRuled(t *testing.T, dir string, room int, hours int64) *noted {
	t.Helper()
	now := time.Now().UnixMilli()
	n := &noted{stored: ids.NewMemory(room, now), slots: now * 1e6}
	n.stored.SetRules([]ids.Terms{{ID: 1, Window: hours * hour}, {ID: 2, Window: hour}}, func(topic string) int {
		if topic == "quiet" {
			return 0
		}
		return 1
	}, now)
	n.table = ids.NewTableIn(n.stored)
	var err error
	if n.log, err = OpenIDs(Config{Dir: dir, Window: time.Hour, Log: zap.NewNop()}, n.table, n.stored); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.log.Close() })
	n.stored.Sweep(now)
	return n
}

func exactRecord(n uint64) ids.Record {
	r := ids.Record{ID: ids.ID{n * 0x9e3779b97f4a7c15, n}, Fingerprint: n}
	r.Sum, r.LongSum = ids.Exact(r.ID[0])
	return r
}

func (n *noted) storeIn(topic string, value uint64) {
	id, batch := [16]byte{topic[0]}, []ids.Record{exactRecord(value)}
	n.slots++
	n.stored.Meet(id, topic, hour)
	n.stored.SetTime(time.Now().UnixMilli())
	v := n.table.Submit(batch, ids.Slot{Topic: id, ProducerID: n.slots})
	n.log.Claimed(v.Claim)
	n.table.Acknowledged(&v, batch, int64(value))
	n.log.Settled(v.Claim)
}

// A quiet rule has an id in each file. The files of the busy rule go all the same, and no id is lost.
func TestQuietIDsKeepNoFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := openRuled(t, dir, 500, 100)
	for i := range uint64(10_000) {
		n.log.maxFileBytes = 10_000
		if i%50 == 0 {
			n.storeIn("quiet", i+1)
		} else {
			n.storeIn("busy", i+1)
		}
		if i%3000 == 2999 {
			dir = copyOf(t, dir)
			n = openRuled(t, dir, 500, 100)
		}
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) > 30 {
		t.Errorf("%d files, %v", len(files), err)
	}
	n = openRuled(t, copyOf(t, dir), 500, 100)
	for i := range uint64(10_000) {
		r := exactRecord(i + 1)
		if at, known := n.stored.Find(r.ID); known != (i%50 == 0 || i > 9693) || known && at != r.At(0, int64(i+1)) {
			t.Fatalf("key %d is at %v, %t", i, at, known)
		}
	}
}

// Ids of a day ago are known if their rule's window is longer. An earlier release has noted no names. Its
// ids wait for their topic's name, unless they have no topic at all.
func TestOldIDsOfEachRule(t *testing.T) {
	t.Parallel()
	dir, ago := t.TempDir(), time.Now().UnixMilli()-24*hour
	n := openRuled(t, dir, 100, 100)
	n.stored.Shares()[0].SetCompleteSince(ago - 500*hour)
	for i, name := range []string{"", "quiet", "busy", "", ""} {
		n.stored.Meet([16]byte{byte(i)}, name, hour)
		n.log.Learnt([16]byte{byte(i)}, []ids.Stored{{ID: ids.ID{1, uint64(i)}, At: ago}})
	}
	n = openRuled(t, copyOf(t, dir), 100, 200)
	n.stored.Meet([16]byte{3}, "quiet", hour)
	n.stored.Meet([16]byte{4}, "busy", hour)
	for i, want := range []bool{false, true, false, true, false} {
		if _, known := n.stored.Find(ids.ID{1, uint64(i)}); known != want {
			t.Errorf("key %d is known: %t", i, known)
		}
	}
	if hours := (time.Now().UnixMilli() - n.stored.Shares()[0].CompleteSince()) / hour; hours != 100 {
		t.Errorf("the keys are whole for %d hours, but the window was 100", hours)
	}
}
