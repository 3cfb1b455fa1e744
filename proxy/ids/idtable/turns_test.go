package idtable

import (
	"slices"
	"testing"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/dedup/replay"
)

type withoutServer struct{ *sharedStore }

func (withoutServer) saveBarriers(*Batch, []replay.Change) {}

// An idempotent producer deletes a row, sets it, and deletes it again. The value's id is pending in another slot than
// the tombstones, which are equal.
func TestTombstoneFollowsTheValueThatItHasOvertaken(t *testing.T) {
	const row, tombstone, value = 7, 1, 2
	first, second := ids.Slot{ProducerID: 1}, ids.Slot{ProducerID: 2}
	b := &Batch{}
	b.Records = []ids.Record{{ID: ids.ID{1}, Fingerprint: tombstone}, {ID: ids.ID{2}, Fingerprint: value}, {ID: ids.ID{3}, Fingerprint: tombstone}}
	rows := []ids.KeyEffect{{RecordKey: row, IsOldWithoutID: true}, {RecordKey: row}, {RecordKey: row, IsOldWithoutID: true}}
	b.NewSlot = ids.Slot{ProducerID: 3}
	b.Known, _ = ids.Shared(b.Records, []ids.Held{{Slot: first}, {Slot: second}, {Slot: first}}, b.NewSlot)
	b.LookedUp = true
	b.replay = replay.NewMemory(10, 0).FindRepeats(replay.Batch{Records: b.recordsOf(rows)})

	store := &sharedStore{table: &Table{}}
	store.table.lastValues = withoutServer{store}
	var log []uint64
	for !b.Verdict.Last {
		store.beginTurn(b)
		b.Verdict = b.Known.Submit(b.Records, b.NewSlot)
		if b.Verdict.Claim == nil {
			break
		}
		offset := len(log)
		for _, i := range b.Verdict.Write {
			log = append(log, b.Records[i].Fingerprint)
		}
		b.Known.Found(b.Verdict.Claim, log[offset:], int64(offset))
		store.NextTurn(b, false)
	}
	if want := []uint64{tombstone, tombstone, value, tombstone}; !slices.Equal(log, want) {
		t.Errorf("the log has %v, want %v", log, want)
	}
}
