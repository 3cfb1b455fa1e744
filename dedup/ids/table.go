package ids

import (
	"slices"

	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
)

// ID is a digest of a record's id and its topic. The zero ID stands for a record without an id. Such a
// record is always new.
type ID [2]uint64

// Record is a record as the table sees it.
type Record struct {
	ID ID
	// Fingerprint is a digest by which the record is recognised in the log (see Table.Found).
	Fingerprint uint64
	Sum         uint16 // a digest of the content, 0 if it does not matter
	// LongSum is a longer digest of the content, for rules that must not miss a difference. With conflict=reject, a record
	// has both. It is then refused if its id is known with other content. This package calls such a record "exact". With
	// compare=, a record has only a LongSum, which also says whether it is exact; see compared.go.
	LongSum LongSum
}

// Slot is the place of a batch in the sequence of one of Oncegate's producer ids. Kafka lets
// only one batch fill it.
type Slot struct {
	Topic      kafkaid.TopicID // the topic id
	Partition  int32
	ProducerID int64
	Epoch      int16
	First      int32 // sequence of the first record
	From       int64 // the batch in the slot can't have a lower offset
}

// Claim holds the ids that are pending in a slot.
type Claim struct {
	Slot Slot
	// The caller sets these fields. At is when the ids were claimed, and Used is when a client last sent
	// one of them, both in milliseconds. Searches counts the searches in the log that found nothing.
	At, Used int64
	Searches int

	records  []Record // never changes
	writers  int      // batches that were told to write into the slot, and are not refused
	taken    bool     // the slot is full, but its records are not known yet
	mixed    bool     // the records were sent in several orders, so a success does not tell their offsets
	varied   bool     // they were sent with several digests, so a success does not tell their content
	refilled bool     // a further batch was sent with all of them. It may differ in what no digest has
	over     bool     // Oncegate knows what the slot holds

	asClaimed bool // the slot holds exactly the claimed records, from offset on
	offset    int64
}

// Records returns the records whose ids were claimed.
func (c *Claim) Records() []Record { return c.records }

// Rivalry says how the batches that have written all ids of a claim differ from the one that has made it.
type Rivalry struct {
	IsKnown         bool // otherwise other processes may have written into the slot, and no other field is set
	HasOtherBatch   bool // there was a further batch
	HasOtherContent bool // with other digests
	HasOtherOrder   bool
}

// Rivalry returns what the claim's table has seen. That is all only if no other table knows the slot.
func (c *Claim) Rivalry() Rivalry {
	return Rivalry{IsKnown: true, HasOtherBatch: c.refilled, HasOtherContent: c.varied, HasOtherOrder: c.mixed}
}

// Over reports whether it is known what the claim's slot holds.
func (c *Claim) Over() bool { return c.over }

// Place is where a record is stored.
type Place struct {
	Partition int32
	Offset    int64  // −1 if it is not known
	Sum       uint16 // as in Record
	LongSum   LongSum
}

// Table knows the ids that are pending or stored.
type Table struct {
	pending pendingIDs
	stored  *Window // nil if there is a memory
	memory  *Memory

	// These are for a table from Shared.
	shared     bool
	batchClaim *Claim // what the batch has claimed, if it has to be written in turns
	settled    bool   // one of the claims is over; see Claim.Over
}

// NewTable returns a table with no pending ids.
func NewTable(stored *Window) *Table {
	return &Table{stored: stored}
}

// NewTableIn returns a table that keeps its stored ids in a Memory.
func NewTableIn(m *Memory) *Table { return &Table{memory: m} }

func (t *Table) find(id ID) (at Place, ok bool) {
	if t.memory != nil {
		return t.memory.Find(id)
	}
	return t.stored.Find(id)
}

// original returns the place of the stored record that r repeats, or conflicts with.
func (t *Table) original(r *Record) (at Place, ok bool) {
	if t.memory != nil {
		return t.memory.original(r)
	}
	return t.stored.Find(r.ID)
}

// add records that the partition of a slot has a record at an offset.
func (t *Table) add(in *Slot, r *Record, offset int64) {
	if m := t.memory; m != nil {
		m.add(m.topic(in.Topic), r, in.Partition, offset)
	} else {
		t.stored.Add(r.ID, r.At(in.Partition, offset))
	}
}

// Restore adds a claim of an earlier process. The outcome of its records is unknown.
func (t *Table) Restore(slot Slot, at int64, records []Record) *Claim {
	c := &Claim{Slot: slot, At: at, Used: at, records: records, writers: 1}
	for _, r := range records {
		t.pending.set(r.ID, c)
	}
	return c
}

// Claims returns the claims that have pending ids.
func (t *Table) Claims() (all []*Claim) {
	seen := make(map[*Claim]bool)
	for _, c := range t.pending.all {
		if !seen[c] {
			seen[c] = true
			all = append(all, c)
		}
	}
	return all
}

// PendingIn returns the claim in which an id is pending, or nil.
func (t *Table) PendingIn(id ID) *Claim { return t.pending.get(id) }

// SweepClaims forgets the pending ids of the claims that no client has sent for long. No copy of their records may be in
// flight any more.
func (t *Table) SweepClaims(isOld func(*Claim) bool) {
	t.pending.removeFunc(func(c *Claim) bool {
		old := isOld(c)
		if old && !c.over {
			c.over = true
		}
		return old
	})
}

// Pending returns how many ids are pending.
func (t *Table) Pending() int { return t.pending.len }

// Knows reports whether some of these records are stored already.
func (t *Table) Knows(batch []Record) bool {
	for i := range batch {
		t.memory.warmToFind(toWarm(i, batch[i:]))
		if t.memory != nil && t.memory.chain(&batch[i].ID) == 0 {
			continue
		}
		if _, ok := t.find(batch[i].ID); ok && batch[i].ID != (ID{}) {
			return true
		}
	}
	return false
}

// Verdict says what to do with a batch.
type Verdict struct {
	// Refusal is set if the batch must be refused, and then no other field is set. It is nil unless the records are
	// exact.
	Refusal *Refusal
	// Claim says into which slot some of the records must be written. It is nil if all records
	// are stored already.
	Claim *Claim
	// Write lists these records by their index in the batch.
	Write []int
	// Sure means that a broker's success proves that these records are stored. The caller then
	// calls Table.Acknowledged. Otherwise the slot may hold other records: the caller has to
	// read what it holds, and calls Table.Found.
	Sure bool
	// Last means that the broker's success proves that the whole batch is stored. Otherwise the batch must be
	// submitted again.
	Last bool
	// Changed is the number of conflicts. Such a record has the id of a stored record, or of an earlier one in the
	// batch, but other content.
	Changed int

	positions []position // of each record in the batch; nil if all are written, in their order
}

// Written returns a copy of the records of a batch that the verdict writes.
func (v *Verdict) Written(batch []Record) []Record {
	written := make([]Record, len(v.Write))
	for rank, i := range v.Write {
		written[rank] = batch[i]
	}
	return written
}

// position is where a record is stored, or will be.
type position struct {
	Place
	rank int32 // index in Verdict.Write; −1 if the record was stored before

	repeat, conflicts bool // see Repeat
}

// Submit decides on a batch. If nothing is known of some ids, it claims them for newSlot. newSlot must be empty, and
// must never be used for other records.
//
// If other ids of the batch are pending, their slots come first, so a claim never waits for another
// one. But records without an id keep their place, and Submit may give them a synthetic id; see noid.go.
func (t *Table) Submit(batch []Record, newSlot Slot) Verdict {
	return t.LookUp(batch).Submit(newSlot)
}

// submit decides on a batch that is not refused. noneStored says that none of its ids is stored.
func (t *Table) submit(batch []Record, newSlot Slot, noneStored bool) Verdict {
	if c := t.claimOf(batch); c != nil {
		return t.submitInTurns(c, batch, newSlot)
	}
	return t.claimAll(batch, newSlot, noneStored)
}

// claimAll decides on a batch that has no pending ids. It claims the free ones for newSlot.
func (t *Table) claimAll(batch []Record, newSlot Slot, noneStored bool) Verdict {
	v := Verdict{Write: make([]int, 0, len(batch)), Sure: true, Last: true}
	claim := &Claim{Slot: newSlot, records: make([]Record, 0, len(batch)), writers: 1}
	t.pending.grow(len(batch))
	var firsts map[ID]*Record // made only if an id comes twice
	for i := range batch {
		r := &batch[i]
		if !noneStored {
			t.memory.warmToFind(toWarm(i, batch[i:]))
			if at, ok := t.original(r); ok && r.ID != (ID{}) {
				v.addRepeat(batch, i, at)
				continue
			}
		}
		if r.ID != (ID{}) {
			wasFree := t.pending.set(r.ID, claim)
			if !wasFree { // the id comes twice in this batch
				if firsts == nil {
					firsts = firstRecords(batch)
				}
				v.addRepeat(batch, i, firsts[r.ID].At(newSlot.Partition, -1)) // so the batch has no offset
				continue
			}
			claim.records = append(claim.records, *r)
		}
		if v.positions != nil {
			v.positions[i].rank = int32(len(v.Write))
		}
		v.Write = append(v.Write, i)
	}
	if len(v.Write) > 0 {
		v.Claim = claim
	}
	return v
}

// firstRecords returns the first record with each id.
func firstRecords(batch []Record) map[ID]*Record {
	firsts := make(map[ID]*Record, len(batch))
	for i := len(batch) - 1; i >= 0; i-- {
		firsts[batch[i].ID] = &batch[i]
	}
	return firsts
}

// addRepeat records that record i is stored already.
func (v *Verdict) addRepeat(batch []Record, i int, at Place) {
	if v.positions == nil {
		v.positions = make([]position, len(batch))
		for rank := range i {
			v.positions[rank].rank = int32(rank)
		}
	}
	conflicts := batch[i].Differs(at)
	v.positions[i] = position{Place: at, rank: storedBefore, repeat: true, conflicts: conflicts}
	if conflicts {
		v.Changed++
	}
}

// storedBefore is the rank of a record that was stored before.
const storedBefore = -1

// fill makes the caller write the records that are pending in c's slot into that slot again.
func (t *Table) fill(c *Claim, batch []Record) Verdict {
	c.writers++
	v := Verdict{Claim: c, Last: true, positions: make([]position, len(batch))}
	written := make(map[ID]int32, len(c.records))
	fingerprints := make(map[uint64]bool) // of the written records
	gap := false                          // a record of another slot comes next
	noIDNext := false                     // a record without an id comes next
	for i := range batch {
		r := &batch[i]
		// A pending id may be stored, too: a restart with a longer window brings back old ids.
		if r.ID != (ID{}) && t.pending.get(r.ID) != c {
			if at, ok := t.original(r); ok {
				v.addRepeat(batch, i, at)
				continue
			}
		}
		if r.ID == (ID{}) || t.pending.get(r.ID) != c {
			v.Last = false
			gap = gap || len(v.Write) > 0
			noIDNext = noIDNext || (r.ID == (ID{}) && len(v.Write) > 0)
			continue
		}
		// Records after one without an id wait for a later turn. So do records after any gap, if the log
		// has to be read anyway or the slot is new. But records with equal fingerprints stay together: the log
		// could not tell which of them it holds.
		stopsAtGap := c.taken || c == t.batchClaim
		mustWait := noIDNext || (stopsAtGap && gap)
		if mustWait && !fingerprints[r.Fingerprint] {
			continue
		}
		fingerprints[r.Fingerprint] = true
		rank, twice := written[r.ID]
		if twice {
			v.addRepeat(batch, i, batch[v.Write[rank]].At(c.Slot.Partition, -1))
		} else {
			rank = int32(len(v.Write))
			written[r.ID] = rank
			v.Write = append(v.Write, i)
		}
		v.positions[i].rank = rank
	}
	// If the rule has changed, batches with the same ids may have had other content.
	writesAll := len(v.Write) == len(c.records)
	if writesAll && v.hasOtherRule(batch) {
		c.taken = true
	}
	// Every batch that was ever sent to the slot holds some of the claim's records. If one with
	// all of them has the same size as the batch in the slot, both hold the same records.
	v.Sure = writesAll && !c.taken
	if writesAll {
		c.refilled = true
		for rank, i := range v.Write {
			c.mixed = c.mixed || batch[i].ID != c.records[rank].ID
		}
		for _, claimed := range c.records {
			c.varied = c.varied || batch[v.Write[written[claimed.ID]]].LongSum != claimed.LongSum
		}
	}
	v.Last = v.Last && v.Sure
	return v
}

// Taken records that a broker refused to write into a claim's slot, because the slot is full or
// the broker has lost the one before it. From now on only the log tells what the slot holds.
func (t *Table) Taken(c *Claim) { c.taken = true }

// Refused records that a broker has refused the batch of a verdict, and that no copy of it is in flight.
// Once all batches for the slot are refused, its ids are free again. The slot must not be used again. For
// a shared store, see Writers.
func (t *Table) Refused(c *Claim) {
	c.writers--
	if c.writers == 0 && !c.over {
		c.over = true
		for _, r := range c.records {
			t.free(c, r.ID)
		}
	}
}

// free frees an id of a claim, unless it has moved to another one.
func (t *Table) free(c *Claim, id ID) {
	if t.pending.get(id) == c {
		t.pending.remove(id)
	}
}

// Acknowledged records a broker's success for the records of a verdict that is Sure. offset is
// that of the first one, −1 if the broker did not say.
func (t *Table) Acknowledged(v *Verdict, batch []Record, offset int64) {
	if !v.Sure {
		panic("ids: the slot may hold other records")
	}
	if v.Claim.over {
		return
	}
	v.Claim.over = true
	t.settled = true
	if v.Claim.mixed {
		offset = -1
	}
	c := v.Claim
	c.asClaimed = len(v.Write) == len(c.records)
	c.offset = offset
	for rank, i := range v.Write {
		if some := toWarm(rank, batch[i:]); some != nil {
			t.pending.warm(some)
			t.memory.warmToAdd(some)
		}
		r := &batch[i]
		c.asClaimed = c.asClaimed && *r == c.records[rank]
		if r.ID != (ID{}) {
			t.store(c, r, OffsetAt(offset, rank))
		}
	}
}

// OffsetAt returns the offset of the record at an index of a batch, or −1 if the batch's offset is unknown.
func OffsetAt(offset int64, rank int) int64 {
	if offset < 0 {
		return -1
	}
	return offset + int64(rank)
}

func (t *Table) store(c *Claim, r *Record, offset int64) {
	t.pending.remove(r.ID)
	t.add(&c.Slot, r, offset)
}

// Found records what the log holds in a claim's slot: the fingerprints of the records there, and the
// offset of the first one. The ids of all other records are free again. They are not stored,
// and can't be any more, since the slot is full.
func (t *Table) Found(c *Claim, fingerprints []uint64, offset int64) {
	t.found(c, fingerprints, nil, offset)
}

// Holds is like Found, but takes the records that the log holds in the slot. Records with a LongSum get their
// content from there, since it may differ from the content for which the id was claimed.
func (t *Table) Holds(c *Claim, logged []Record, offset int64) {
	fingerprints := make([]uint64, len(logged))
	for i := range logged {
		fingerprints[i] = logged[i].Fingerprint
	}
	t.found(c, fingerprints, logged, offset)
}

func (t *Table) found(c *Claim, fingerprints []uint64, logged []Record, offset int64) {
	if c.over {
		return
	}
	if offset >= c.Slot.From && slices.EqualFunc(c.records, fingerprints, func(r Record, fingerprint uint64) bool { return r.Fingerprint == fingerprint }) {
		c.taken = false // the log shows all that a success for the whole claim would have shown
	}
	c.over = true
	t.settled = true
	where := make(map[uint64][]int, len(fingerprints)) // equal records may have equal fingerprints
	for rank, fingerprint := range fingerprints {
		where[fingerprint] = append(where[fingerprint], rank)
	}
	for _, r := range c.records {
		if ranks := where[r.Fingerprint]; len(ranks) > 0 {
			where[r.Fingerprint] = ranks[1:]
			if logged != nil && (r.LongSum != LongSum{} || logged[ranks[0]].LongSum != LongSum{}) {
				r.Sum, r.LongSum = logged[ranks[0]].Sum, logged[ranks[0]].LongSum
			}
			t.store(c, &r, OffsetAt(offset, ranks[0]))
		} else {
			t.free(c, r.ID)
		}
	}
}

// Offset returns the offset of the batch's first record, if all its records follow each other
// in this partition. Otherwise it returns −1. offset is that of the first record that was
// written for the verdict.
//
// A client adds each record's index to the one offset in its response. With skipped repeats,
// that is right only if their earlier copies happen to lie in line with the other records.
func (v *Verdict) Offset(partition int32, offset int64) int64 {
	if v.Claim != nil && v.Claim.mixed { // the order in the slot is not known
		return -1
	}
	// The usual case: all records were written, in their order.
	if v.positions == nil && v.Claim != nil && v.Claim.Slot.Partition == partition {
		return OffsetAt(offset, 0)
	}
	base := int64(-1)
	for i, at := range v.positions {
		if at.rank != storedBefore { // it lies among the records that were just written
			at.Place = Place{Partition: v.Claim.Slot.Partition, Offset: OffsetAt(offset, int(at.rank))}
		}
		if at.Partition != partition || at.Place.Offset < 0 {
			return -1
		}
		// Counting back from each record must lead to the same first offset.
		if first := at.Place.Offset - int64(i); i == 0 {
			base = first
		} else if first != base {
			return -1
		}
	}
	return base
}
