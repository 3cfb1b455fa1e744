package idtable

import (
	"slices"
	"testing"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/dedup/replay"
)

type withoutServer struct{ *sharedStore }

func (withoutServer) saveMarks(*Batch, []replay.Change) {}

// An idempotent producer deletes a row, sets it, and deletes it again. The value's id is pending in another slot than
// the tombstones, which are equal.
func TestTombstoneFollowsTheValueThatItHasOvertaken(t *testing.T) {
	const row, tombstone, value = 7, 1, 2
	first, second := keys.Slot{ProducerID: 1}, keys.Slot{ProducerID: 2}
	kb := &Batch{}
	kb.Records = []keys.Record{{Key: keys.Key{1}, Fingerprint: tombstone}, {Key: keys.Key{2}, Fingerprint: value}, {Key: keys.Key{3}, Fingerprint: tombstone}}
	rows := []keys.Row{{Key: row, Deletes: true}, {Key: row}, {Key: row, Deletes: true}}
	kb.NewSlot = keys.Slot{ProducerID: 3}
	kb.Table, _ = keys.Shared(kb.Records, []keys.Held{{Slot: first}, {Slot: second}, {Slot: first}}, kb.NewSlot)
	kb.LookedUp = true
	kb.replay = replay.NewMemory(10, 0).FindRepeats(replay.Batch{Records: kb.recordsOf(rows)})

	store := &sharedStore{k: &Keys{}}
	store.k.store = withoutServer{store}
	var log []uint64
	for !kb.Verdict.Last {
		store.BeginTurn(kb)
		kb.Verdict = kb.Table.Submit(kb.Records, kb.NewSlot)
		if kb.Verdict.Claim == nil {
			break
		}
		offset := len(log)
		for _, i := range kb.Verdict.Write {
			log = append(log, kb.Records[i].Fingerprint)
		}
		kb.Table.Found(kb.Verdict.Claim, log[offset:], int64(offset))
		store.NextTurn(kb, false)
	}
	if want := []uint64{tombstone, tombstone, value, tombstone}; !slices.Equal(log, want) {
		t.Errorf("the log has %v, want %v", log, want)
	}
}
