package keys

import "cmp"

// A tombstone has no value, so it has no id under a rule that reads the value. It is stored each time
// that it comes. If a program sends "tombstone, value" again, and the value were left out, the log would
// end with the tombstone: the value would be lost. So a record is written again if its original may lie
// before a tombstone of its record key.

// Row says what a record does to its record key.
type Row struct {
	Key     uint64 // a digest of topic and record key; 0 if the record has none
	Deletes bool   // it is a tombstone without an id
}

// Tombstones remembers the newest tombstones without an id, and the ids that were new behind them.
type Tombstones struct {
	most     int
	shared   bool
	count    uint64
	now, old map[afterTombstone]uint64 // the number of the tombstone; old is forgotten when now is full
}

// afterTombstone is a record key and an id. With the zero Key, it stands for the tombstone itself.
type afterTombstone struct {
	row uint64
	id  Key
}

// NewTombstones returns a memory for at least the newest most entries, and at most twice as many. It numbers
// the tombstones from start on; no earlier process may have used these numbers. shared says that the
// tables come from Shared.
func NewTombstones(most int, start uint64, shared bool) *Tombstones {
	return &Tombstones{most: most, count: start, shared: shared}
}

func (ts *Tombstones) find(e afterTombstone) uint64 { return cmp.Or(ts.now[e], ts.old[e]) }

func (ts *Tombstones) add(e afterTombstone, number uint64) {
	if ts.now == nil || len(ts.now) >= ts.most {
		ts.now, ts.old = make(map[afterTombstone]uint64), ts.now
	}
	ts.now[e] = number
}

// Pass is called once for each batch, before it is submitted to t for the slot mine. It changes the keys of
// the records that must be written although they are known, and returns their number. t may be nil if no
// record has a key.
func (ts *Tombstones) Pass(t *Table, batch []Record, rows []Row, mine Slot) (again int) {
	var first map[Key]int // made only if a record needs it
	for i, row := range rows {
		r, tombstone := &batch[i], ts.find(afterTombstone{row: row.Key})
		if row.Key == 0 || tombstone == 0 && !row.Deletes {
			continue
		}
		if first == nil {
			first = firstIndexes(batch)
		}
		switch known := r.Key != (Key{}) && (first[r.Key] < i || t.hasMet(r.Key, mine)); {
		case row.Deletes && !known: // an idempotent producer's retry is known by its sequence
			ts.count++
			ts.add(afterTombstone{row: row.Key}, ts.count)
		case row.Deletes, r.Key == Key{}:
		case !known:
			ts.add(afterTombstone{row.Key, r.Key}, tombstone)
		case ts.find(afterTombstone{row.Key, r.Key}) == tombstone:
		case ts.shared: // another key would need another claim
			r.Key, r.Fine = Key{}, Fine{}
			again++
		default: // it is stored once behind this tombstone
			if r.Key[1] += tombstone; !t.hasMet(r.Key, mine) {
				again++
			}
		}
	}
	return again
}

func firstIndexes(batch []Record) map[Key]int {
	first := make(map[Key]int, len(batch))
	for i := len(batch) - 1; i >= 0; i-- {
		first[batch[i].Key] = i
	}
	return first
}

// hasMet reports whether a key is stored, or pending in another slot than mine.
func (t *Table) hasMet(key Key, mine Slot) bool {
	if c := t.pending[key]; c != nil {
		return c.Slot != mine
	}
	_, stored := t.find(key)
	return stored
}
