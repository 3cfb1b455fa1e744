package keys

import (
	"slices"

	"github.com/oncegate/oncegate/internal/kafka/sequence"
	"github.com/oncegate/oncegate/internal/recent"
)

// Row says what a record does to its record key.
type Row struct {
	Key     uint64 // a digest of topic and record key; 0 if the record has none, or is a value without an id
	Deletes bool   // it is a tombstone without an id
}

// Tombstones remembers the record keys that have had no new value since a tombstone without an id. Their known
// values are written again.
//
// Deprecated: the proxy does not use it. It keeps such record keys with the ids.
type Tombstones struct {
	deleted *recent.Map[uint64, *tombstone] // by Row.Key
	count   uint64
	shared  bool
}

type tombstone struct {
	number    uint64
	by        Stamp
	newValues []Key // of the last values in flight; their retries don't count as repeats
}

const maxNewValues = 8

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
	return &Tombstones{deleted: &recent.Map[uint64, *tombstone]{Min: limit}, count: start, shared: shared}
}

// Meets reports whether a tombstone has deleted one of these record keys.
func (ts *Tombstones) Meets(rows []Row) bool {
	return slices.ContainsFunc(rows, func(row Row) bool { return ts.deleted.Has(row.Key) })
}

// Pass is called once for each batch, before it is submitted to t for newSlot. It changes the ids of
// the records that must be written although they are known. t may be nil if no
// record has an id. by is the stamp of the first record. The retry of a stored batch must not be given to Pass.
func (ts *Tombstones) Pass(t *Table, batch []Record, rows []Row, newSlot Slot, by Stamp) (p Passed) {
	seen, lastDelete := make(map[Key]bool), make(map[uint64]int)
	for i, row := range rows {
		if row.Deletes && hasNoID(batch[i]) {
			lastDelete[row.Key] = i
		}
	}
	for i, row := range rows {
		r, at := &batch[i], Stamp{by.ProducerID, by.Epoch, by.Sequence + int32(i)}
		isKnown := !hasNoID(*r) && (seen[r.Key] || t.isKnown(r.Key, newSlot))
		seen[r.Key] = true
		ts.count++
		last, _ := ts.deleted.Get(row.Key)
		switch {
		case row.Key == 0, last != nil && at.isBefore(last.by), row.Deletes && isKnown:
		case row.Deletes:
			ts.deleted.Put(row.Key, &tombstone{number: ts.count, by: at})
		case last == nil, hasNoID(*r), p.Ends[row.Key] == last.number:
		case !isKnown, slices.Contains(last.newValues, r.Key):
			last.newValues = append(last.newValues[max(0, len(last.newValues)-maxNewValues+1):], r.Key)
			if p.Ends == nil {
				p.Ends = make(map[uint64]uint64)
			}
			p.Ends[row.Key] = last.number
		case lastDelete[row.Key] > i:
		case ts.shared:
			r.Key, r.Fine = Key{}, Fine{}
			p.Again++
		default:
			r.Key[1] += last.number
			if !t.isKnown(r.Key, newSlot) {
				p.Again++
			}
		}
	}
	return p
}

// isBefore reports whether one producer has sent a before b.
func (a Stamp) isBefore(b Stamp) bool {
	return a.ProducerID >= 0 && a.ProducerID == b.ProducerID && a.Epoch == b.Epoch && sequence.After(b.Sequence, a.Sequence)
}

// Stored records that a batch is stored after Pass was called for it.
func (ts *Tombstones) Stored(p Passed) {
	for recordKey, number := range p.Ends {
		if last, _ := ts.deleted.Get(recordKey); last != nil && last.number == number {
			ts.deleted.Delete(recordKey)
		}
	}
}

// isKnown reports whether an id is stored, or pending in another slot than newSlot.
func (t *Table) isKnown(key Key, newSlot Slot) bool {
	if c := t.pending.get(key); c != nil {
		return c.Slot != newSlot
	}
	_, stored := t.find(key)
	return stored
}
