package keys

import (
	"slices"

	"github.com/oncegate/oncegate/internal/replay"
)

// Row says what a record does to its record key.
type Row struct {
	Key     uint64 // a digest of topic and record key; 0 if the record has none, or is a value without an id
	Deletes bool   // it is a tombstone without an id
}

// Tombstones remembers the record keys that have had no new value since a tombstone without an id. Their known
// values are written again. It is for programs that were written for an earlier release; the proxy does not use it.
type Tombstones struct {
	memory *replay.Memory
	shared bool
}

// Passed is what Pass has found.
type Passed struct {
	Again int // records that are written although they are known
	// Ends has the number of each tombstone that a new value of the batch replaces, by Row.Key. It is nil for none.
	Ends map[uint64]uint64
}

// Stamp is the producer id, epoch and sequence that the client gave a record. ProducerID is −1 for none.
type Stamp struct {
	ProducerID int64
	Epoch      int16
	Sequence   int32
}

// NewTombstones returns a memory that keeps at least the newest limit tombstones, and at most twice as
// many. It numbers them from start on; no earlier process may have used these numbers. shared says that
// the tables come from Shared.
func NewTombstones(limit int, start uint64, shared bool) *Tombstones {
	return &Tombstones{replay.NewMemory(limit, start), shared}
}

// Meets reports whether a tombstone has deleted one of these record keys.
func (ts *Tombstones) Meets(rows []Row) bool {
	return slices.ContainsFunc(rows, func(row Row) bool { return ts.memory.IsDeleted(row.Key) })
}

// Pass is called once for each batch, before it is submitted to t for newSlot. It changes the ids of
// the records that must be written although they are known. t may be nil if no
// record has an id. by is the stamp of the first record. The retry of a stored batch must not be given to Pass.
func (ts *Tombstones) Pass(t *Table, batch []Record, rows []Row, newSlot Slot, by Stamp) Passed {
	b := replay.Batch{By: replay.Stamp(by), Records: make([]replay.Record, len(rows))}
	for i, row := range rows {
		b.Records[i] = replay.Record{RecordKey: row.Key, ID: batch[i].Key, Deletes: row.Deletes}
		if !hasNoID(batch[i]) && t.isKnown(batch[i].Key, newSlot) {
			b.Records[i].State = replay.Stored
		}
	}
	found := ts.memory.FindRepeats(b)
	p := Passed{Ends: found.Ends}
	for _, again := range found.Again {
		r := &batch[again.Index]
		switch {
		case again.Cause == replay.NoRoom: // without offsets, that would never end
		case ts.shared:
			r.Key, r.Fine = Key{}, Fine{}
			p.Again++
		default:
			r.Key[1] += again.Tombstone
			if !t.isKnown(r.Key, newSlot) {
				p.Again++
			}
		}
	}
	return p
}

// Stored records that a batch is stored after Pass was called for it.
func (ts *Tombstones) Stored(p Passed) { ts.memory.EndTombstones(p.Ends) }

// isKnown reports whether an id is stored, or pending in another slot than newSlot.
func (t *Table) isKnown(key Key, newSlot Slot) bool {
	if c := t.pending.get(key); c != nil {
		return c.Slot != newSlot
	}
	_, stored := t.find(key)
	return stored
}
