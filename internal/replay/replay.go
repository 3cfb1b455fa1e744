// Package replay finds the repeats that must be stored again, so that a record key ends with the value that was
// sent last. It is a pure core.
//
// A program that replays its history sends old records in their order. Those that Oncegate recognises are skipped.
// But if it stores one of them again, it must also store the later ones of that record key. Three kinds of record
// may be such an unrecognised repeat:
//
//   - A record without an id, such as a tombstone. The repeats after it are stored again, whoever sends them,
//     until a value with a new id is stored. See tombstones.go.
//   - On a compacted topic, a value with a new id, while Oncegate may have forgotten ids. The repeats that the
//     same sender sends after it are stored again. See values.go.
//   - A retry whose first attempt the log can't show. It counts as a record without an id. See unresolved.go.
//
// For each of them, the Memory gets an entry under the record key. If there is no room for more entries, all repeats
// of records that lie before the oldest entry are stored again. See entries.go.
package replay

import (
	"github.com/oncegate/oncegate/internal/recent"
	"github.com/oncegate/oncegate/internal/sequence"
)

// ID is the digest of a record's id. The zero ID stands for none.
type ID = [2]uint64

// State is what is known of an id.
type State uint8

const (
	New     State = iota
	Pending       // the record was written, and there is no response yet
	Stored
)

// NoOffset stands for an offset that is not known.
const NoOffset = -1

// Record is a record of a batch.
type Record struct {
	RecordKey uint64 // a digest of its topic and record key; 0 if the record does not matter
	ID        ID
	Deletes   bool // it has no id, and deletes or replaces the value of its record key
	State     State
	From      int64 // the lowest offset that its earlier copy can have in the batch's partition; unused if State is New
}

// Batch is a batch that is about to be stored.
type Batch struct {
	Records   []Record
	Partition uint64 // a digest of its topic and partition
	By        Stamp  // the stamp of its first record
	// Sender is a digest of its producer id or connection, and of its partition. It is 0 unless the topic is compacted.
	Sender uint64
	// MayLackIDs says that Oncegate may have forgotten ids whose window is not over.
	MayLackIDs bool
}

// Stamp is the producer id, epoch and sequence that the client gave a record. ProducerID is −1 for none.
type Stamp struct {
	ProducerID int64
	Epoch      int16
	Sequence   int32
}

// isBefore reports whether one producer has sent a before b. If a arrives after b, it is a retry.
func (a Stamp) isBefore(b Stamp) bool {
	sameProducer := a.ProducerID >= 0 && a.ProducerID == b.ProducerID && a.Epoch == b.Epoch
	return sameProducer && sequence.After(b.Sequence, a.Sequence)
}

// isUpTo reports whether a is before b, or is the same record.
func (a Stamp) isUpTo(b Stamp) bool { return a.ProducerID >= 0 && a == b || a.isBefore(b) }

// Cause says why a repeat is stored again.
type Cause uint8

const (
	AfterTombstone Cause = iota
	AfterNewValue
	NoRoom
	AfterUnresolved
)

// Again is a repeat that must be stored again.
type Again struct {
	Index int
	Cause Cause
	// Tombstone is the number of the tombstone after which one copy of the record is enough. If it is 0, the
	// record is stored each time.
	Tombstone uint64
}

// Findings is the result of FindRepeats.
type Findings struct {
	Again []Again
	// Ends has the number of each tombstone that a new value of the batch replaces, by Record.RecordKey. It is nil
	// for none.
	Ends map[uint64]uint64

	batch  Batch
	number uint64 // the number of the first record
}

// Memory holds the entries of all record keys.
type Memory struct {
	count      uint64 // each record that FindRepeats gets has a number
	tombstones entries[tombstone]
	values     entries[value]
	failed     recent.Map[attempt, uint64] // the number that the record had
	unsettled  recent.Map[ID, scope]       // failed records whose offset an entry still waits for
	unresolved recent.Map[ID, int64]       // see NoteUnresolved
}

// NewMemory returns a memory for at least the newest size entries of each kind, and at most twice as many. It numbers
// the records from start on. No earlier process may have used these numbers.
func NewMemory(size int, start uint64) *Memory {
	return &Memory{
		count:      start,
		tombstones: newEntries[tombstone](size),
		values:     newEntries[value](size),
		failed:     recent.Map[attempt, uint64]{Min: size},
		unsettled:  recent.Map[ID, scope]{Min: size},
		unresolved: recent.Map[ID, int64]{Min: size},
	}
}

// FindRepeats finds the repeats in a batch that must be stored again. Call it before the batch is stored, and
// then call Stored or Failed. Don't call it for an idempotent producer's retry of a stored batch.
func (m *Memory) FindRepeats(b Batch) *Findings {
	f := &Findings{batch: b, number: m.count + 1}
	m.count += uint64(len(b.Records))
	inBatch := lookAhead{records: b.Records}
	for i := range b.Records {
		if b.Records[i].RecordKey == 0 {
			continue
		}
		again, isAgain := m.checkTombstones(f, i, &inBatch)
		cause, afterValue := m.checkValues(f, i, isAgain, &inBatch)
		if afterValue {
			again, isAgain = Again{Index: i, Cause: cause}, true
		}
		if isAgain {
			f.Again = append(f.Again, again)
		}
	}
	return f
}

// Stored records that a batch is stored. All that was written for it lies before the offset end. That is 0 if
// nothing was written, and NoOffset if it is not known.
func (m *Memory) Stored(f *Findings, end int64) {
	m.EndTombstones(f.Ends)
	m.storeValues(f, end)
	if end > 0 {
		m.tombstones.noteStored(f.batch.Partition, f.number, end)
		m.values.noteStored(f.batch.Partition, f.number, end)
	}
}

func (f *Findings) numberOf(i int) uint64 { return f.number + uint64(i) }

func (f *Findings) stampOf(i int) Stamp {
	at := f.batch.By
	at.Sequence += int32(i)
	return at
}

// lookAhead knows how the records of a batch relate to each other. It makes its maps when they are needed.
type lookAhead struct {
	records    []Record
	first      map[ID]int
	lastDelete map[uint64]int
}

// isKnown reports whether the id of record i is stored, pending, or in an earlier record of the batch.
func (l *lookAhead) isKnown(i int) bool {
	r := &l.records[i]
	if r.ID == (ID{}) || r.State != New {
		return r.State != New
	}
	if l.first == nil {
		l.first = make(map[ID]int, len(l.records))
		for n := len(l.records) - 1; n >= 0; n-- {
			l.first[l.records[n].ID] = n
		}
	}
	return l.first[r.ID] < i
}

// isDeletedLater reports whether the batch has a tombstone after record i that is written in any case.
func (l *lookAhead) isDeletedLater(i int) bool {
	if l.lastDelete == nil {
		l.lastDelete = make(map[uint64]int)
		for n, r := range l.records {
			if r.Deletes && r.ID == (ID{}) {
				l.lastDelete[r.RecordKey] = n
			}
		}
	}
	return l.lastDelete[l.records[i].RecordKey] > i
}
