// Package replay finds the repeats that must be stored again, so that a record key ends with the value that was
// sent last. It is a pure core.
//
// A program that replays its history sends old records in their order. Those that Oncegate recognises are skipped.
// But if it stores one of them again, it must also store the later ones of that record key. Hence one rule:
//
//	A repeat is stored again if an old record was stored after it for its record key, and no new value since.
//
// Old is what may have been sent before: a record without an id, such as a tombstone; a retry whose first attempt the log
// can't show (unresolved.go); a value that is stored unchecked; and a repeat that was stored again.
// A Barrier says where they lie (barriers.go). The caller keeps the barriers with the ids, so all Oncegates that share the ids follow
// the same rule.
//
// A value with a new id may be old, too: its first attempt may have failed. That is only a guess, so it counts only for
// the repeats of the same sender. This is the precaution (values.go).
package replay

import (
	"cmp"

	"github.com/oncegate/oncegate/dedup/sequence"
	"github.com/oncegate/oncegate/internal/recent"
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
	RecordKey      uint64 // a digest of its topic and record key; 0 if the record does not matter
	ID             ID
	IsOldWithoutID bool // it has no id, and deletes or replaces the value of its record key
	State          State
	From           int64    // the lowest offset that its earlier copy can have in the batch's partition; unused if State is New
	Slot           uint64   // a digest of the slot in which it is pending; 0 for another State
	Barrier        Barrier  // of its record key; if State is New, only what this process has made of it
	Rewrites       *Barrier // the barrier of its RewritesKey; nil if State is New, or the batch has no producer id
}

// Batch is a batch that is about to be stored.
type Batch struct {
	Records   []Record
	Partition uint64 // a digest of its topic and partition
	By        Stamp  // the stamp of its first record
	// Sender is a digest of its producer id or connection, and of its partition. It is 0 unless only the last
	// value of a record key counts.
	Sender uint64
	// NoPrecaution says that the user has switched the precaution off.
	NoPrecaution bool
	Token        uint64 // that of its EarlyOpenings, or 0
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
	AfterOldValue
)

// Again is a repeat that must be stored again.
type Again struct {
	Index int
	Cause Cause
}

// Findings is the result of FindRepeats.
type Findings struct {
	Again []Again

	batch  Batch
	number uint64         // the number of the first record
	token  uint64         // for its barriers
	old    map[uint64]int // by record key: the index of its last old record
	ending map[uint64]int // by record key: the index of a new value that ends its barrier

	rewritten map[uint64]int // by record key: the index of its last record that is stored again, or was unresolved

	writes    []write        // see races.go
	lastWrite map[uint64]int // by record key: an index in writes
}

// Memory holds what only one process knows.
type Memory struct {
	count      uint64 // each record that FindRepeats gets has a number
	values     entries[value]
	failed     recent.Map[attempt, uint64]   // the number that the record had
	unsettled  recent.Map[ID, scope]         // failed records whose offset an entry still waits for
	unresolved recent.Map[ShortID, struct{}] // see NoteUnresolved
	skipped    recent.Map[entryKey, int64]   // where the original of the sender's last skipped repeat lies
}

// NewMemory returns a memory for at least the newest size entries of each kind, and at most twice as many. It numbers
// the records from start on. No other process may use these numbers.
func NewMemory(size int, start uint64) *Memory {
	m := &Memory{count: start, values: newEntries[value](size)}
	m.failed.Min, m.unsettled.Min, m.unresolved.Min, m.skipped.Min = size, size, size, size
	return m
}

// FindRepeats finds the repeats in a batch that must be stored again. Call it before the batch is stored, and
// then call Stored or Failed. Don't call it for an idempotent producer's retry of a stored batch.
func (m *Memory) FindRepeats(b Batch) *Findings {
	f := &Findings{batch: b, number: m.count + 1, token: cmp.Or(b.Token, m.count+1)}
	m.count += uint64(len(b.Records))
	inBatch := lookAhead{records: b.Records}
	for i := range b.Records {
		r := &b.Records[i]
		if r.RecordKey == 0 || f.isSuperseded(i) {
			continue
		}
		cause, isAgain := f.followsOld(i, &inBatch)
		if !isAgain && f.followsRewrite(i) {
			cause, isAgain = AfterOldValue, true
		}
		if why, afterValue := m.checkValues(f, i, isAgain, &inBatch); afterValue {
			cause, isAgain = why, true
		}
		if isAgain {
			f.Again = append(f.Again, Again{Index: i, Cause: cause})
			r.Slot = 0 // it lands after what is still pending there

			if r.IsOldWithoutID { // for the records after it, it is written like any other tombstone
				r.State = New
			}
		}
		isUnresolved := m.unresolved.Has(Short(r.ID))
		if isAgain || isUnresolved {
			put(&f.rewritten, r.RecordKey, i)
		}
		isKnown, isUnchecked := inBatch.isKnown(i), r.ID == ID{} && b.Sender != 0
		isOld := isAgain || r.IsOldWithoutID || isUnchecked || !isKnown && isUnresolved
		f.noteRecord(i, isOld, isKnown)
		if isAgain || !isKnown || r.State == Pending {
			f.noteWrite(i, isOld)
		}
	}
	return f
}

// Written says where the records of a stored batch lie.
type Written struct {
	// End is the offset before which all lies that was written for the batch. It is 0 if nothing was written, and NoOffset if
	// it is not known.
	End int64
	// OffsetOf returns the offset of a record's newest copy, or NoOffset.
	OffsetOf func(i int) int64
}

// endOf returns an offset before which record i lies, or NoOffset.
func (w Written) endOf(i int) int64 {
	if offset := w.OffsetOf(i); offset != NoOffset {
		return offset + 1
	}
	return w.End
}

// Stored records that a batch is stored. It returns the changes that close its barriers.
func (m *Memory) Stored(f *Findings, w Written) []Change {
	m.storeValues(f, w)
	if w.End > 0 {
		m.values.noteStored(f.batch.Partition, f.number, w.End)
	}
	return f.closings(w)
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

// isDeletedLater reports whether the batch has a tombstone after record i, which then stays the last.
func (l *lookAhead) isDeletedLater(i int) bool {
	if l.lastDelete == nil {
		l.lastDelete = make(map[uint64]int)
		for n, r := range l.records {
			if r.IsOldWithoutID {
				l.lastDelete[r.RecordKey] = n
			}
		}
	}
	return l.lastDelete[l.records[i].RecordKey] > i
}
