package keys

import "slices"

// A tombstone may have no id: it never has one under a rule that reads the value. Then it is stored each
// time that it comes. If a program sends "tombstone, value" again, and the value were left out, the log
// would end with the tombstone: the value would be lost. So behind such a tombstone, the known values of its
// record key are written again. That ends once a new value is stored, which is newer than all of them.

// Row says what a record does to its record key.
type Row struct {
	Key     uint64 // a digest of topic and record key; 0 if the record has none, or is a value without an id
	Deletes bool   // it is a tombstone without an id
}

// Tombstones remembers the record keys that have had no new value since a tombstone without an id.
type Tombstones struct {
	most     int
	shared   bool
	count    uint64
	now, old map[uint64]tombstone // by Row.Key; old is forgotten when now is full
}

type tombstone struct {
	number uint64 // 0 for none
	by     Stamp
	news   []Key // of new values that are on their way; their retries are no repeats
}

// mostNews is the number of new values for one record key whose retries are recognised.
const mostNews = 8

// Passed is what Pass has found.
type Passed struct {
	Again int // records that are written although they are known
	// Ends has the number of each tombstone that a new value of the batch replaces, by Row.Key. It is nil for none.
	Ends map[uint64]uint64
}

// Stamp is the place of a record in its client's own sequence. ProducerID is −1 if the client has none.
type Stamp struct {
	ProducerID int64
	Epoch      int16
	Sequence   int32
}

// isBefore reports whether one producer has sent a before b. Then a is a retry if it comes later.
func (a Stamp) isBefore(b Stamp) bool {
	return a.ProducerID >= 0 && a.ProducerID == b.ProducerID && a.Epoch == b.Epoch && ahead(b.Sequence, a.Sequence)
}

// NewTombstones returns a memory for at least the newest most tombstones, and at most twice as many. It numbers
// them from start on; no earlier process may have used these numbers. shared says that the tables come from
// Shared.
func NewTombstones(most int, start uint64, shared bool) *Tombstones {
	return &Tombstones{most: most, count: start, shared: shared}
}

func (ts *Tombstones) add(row uint64, by Stamp) {
	if ts.now == nil || len(ts.now) >= ts.most {
		ts.now, ts.old = make(map[uint64]tombstone), ts.now
	}
	ts.count++
	ts.now[row] = tombstone{number: ts.count, by: by}
}

func (ts *Tombstones) of(row uint64) tombstone {
	if last, is := ts.now[row]; is {
		return last
	}
	return ts.old[row]
}

// Meets reports whether one of these rows is deleted.
func (ts *Tombstones) Meets(rows []Row) bool {
	return slices.ContainsFunc(rows, func(row Row) bool { return ts.of(row.Key).number != 0 })
}

// Pass is called once for each batch, before it is submitted to t for the slot mine. It changes the keys of
// the records that must be written although they are known. t may be nil if no
// record has a key. by is the stamp of the first record. The retry of a stored batch must not be passed.
func (ts *Tombstones) Pass(t *Table, batch []Record, rows []Row, mine Slot, by Stamp) (p Passed) {
	var first map[Key]int // these two are made only if a record needs them
	var lastDelete map[uint64]int
	for i, row := range rows {
		r, last := &batch[i], ts.of(row.Key)
		at := Stamp{by.ProducerID, by.Epoch, by.Sequence + int32(i)}
		if row.Key == 0 || last.number == 0 && !row.Deletes || last.number != 0 && at.isBefore(last.by) {
			continue
		}
		if !row.Deletes && p.Ends[row.Key] == last.number {
			continue
		}
		if first == nil {
			first, lastDelete = firstIndexes(batch), lastDeletes(batch, rows)
		}
		switch known := r.Key != (Key{}) && (first[r.Key] < i || t.hasMet(r.Key, mine)); {
		case row.Deletes && !known: // an idempotent producer's retry is known by its sequence
			ts.add(row.Key, at)
		case row.Deletes, r.Key == Key{}:
		case !known || slices.Contains(last.news, r.Key):
			if p.Ends == nil {
				p.Ends = make(map[uint64]uint64)
			}
			if p.Ends[row.Key] = last.number; !known {
				last.news = append(last.news[max(0, len(last.news)-mostNews+1):], r.Key)
				ts.replace(row.Key, last)
			}
		case lastDelete[row.Key] > i: // the batch deletes it again in any case
		case ts.shared: // another key would need another claim
			r.Key, r.Fine = Key{}, Fine{}
			p.Again++
		default: // it is stored once behind this tombstone
			if r.Key[1] += last.number; !t.hasMet(r.Key, mine) {
				p.Again++
			}
		}
	}
	return p
}

func (ts *Tombstones) replace(row uint64, by tombstone) {
	if _, is := ts.now[row]; is {
		ts.now[row] = by
	} else {
		ts.old[row] = by
	}
}

// Stored records that a batch is stored which has passed.
func (ts *Tombstones) Stored(p Passed) {
	for row, number := range p.Ends {
		if ts.of(row).number == number {
			delete(ts.now, row)
			delete(ts.old, row)
		}
	}
}

func firstIndexes(batch []Record) map[Key]int {
	first := make(map[Key]int, len(batch))
	for i := len(batch) - 1; i >= 0; i-- {
		first[batch[i].Key] = i
	}
	return first
}

// lastDeletes returns the index of the last tombstone for each row, among those that are written each time.
func lastDeletes(batch []Record, rows []Row) map[uint64]int {
	last := make(map[uint64]int)
	for i, row := range rows {
		if row.Deletes && hasNoKey(batch[i]) {
			last[row.Key] = i
		}
	}
	return last
}

// hasMet reports whether a key is stored, or pending in another slot than mine.
func (t *Table) hasMet(key Key, mine Slot) bool {
	if c := t.pending.get(key); c != nil {
		return c.Slot != mine
	}
	_, stored := t.find(key)
	return stored
}
