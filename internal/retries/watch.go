// Package retries notices the retries that no open copy can answer for: they go to another partition,
// come from another client, or come after their receipt has ended. They must be stored, but the user
// should know. No decision depends on this package.
package retries

import (
	"sync"
	"sync/atomic"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/counts"
)

const (
	// maxCompared is how many of a client's messages are compared after one was left without a success.
	// Comparing means decoding, and a retry that never comes must not slow a busy client down for long.
	maxCompared = 100_000
	// Records whose receipts have ended are remembered up to this number, and for so many milliseconds.
	maxEnded = 10_000
	endedTTL = 3_600_000
)

// Watch remembers the records for which a client got no success. Of equal records in a topic, it knows
// only the last. The zero value is ready for use. Times are in milliseconds.
type Watch struct {
	busy     atomic.Bool // it has records
	repeated repeatFilter

	mu      sync.Mutex
	copies  map[*stamp.Copy]bool // true if the log could not be read for the copy
	records map[content]record
	writers map[writer]share
	ended   []content // the oldest first
	expired int64     // copies that were opened before this time are too old
}

type content struct {
	topic uint32
	sum   uint64
}

type record struct {
	place stamp.Place
	time  int64       // its timestamp
	copy  *stamp.Copy // nil once its receipt has ended
	why   counts.Exception
	ended int64
}

// writer is a client that writes to a topic. Without a client, it stands for all.
type writer struct {
	client string
	topic  uint32
}

type share struct {
	records  int
	compared int // messages since its records last changed
}

// Holder gives a Watch to a public struct, as counts.Holder does with counters.
type Holder struct{ held Watch }

func (h *Holder) watch() *Watch { return &h.held }

// Of returns the Watch of a struct that embeds a Holder.
func Of(h interface{ watch() *Watch }) *Watch { return h.watch() }

// Follow must be called for each copy that has changed, while nobody else can change it.
func (w *Watch) Follow(c *stamp.Copy, now int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	unreadable, known := w.copies[c]
	if !known {
		w.open(c)
		return
	}
	for i, r := range c.Records {
		at, claim := content{c.Place.Topic, r.Sum}, stamp.Claim{Copy: c, At: i}
		isOver := !claim.IsOpen() && !claim.IsSpent()
		switch {
		case !isOver && !c.Gone(), w.records[at].copy != c:
		case isOver && r.Key != 0 && c.Complete():
			w.end(at, counts.NewerValue, now)
		case unreadable:
			w.end(at, counts.Unreadable, now)
		case claim.IsOpen() && c.Since() < w.expired:
			w.end(at, counts.TooLate, now)
		default: // it is not stored
			w.remove(at)
		}
	}
	if c.Gone() {
		delete(w.copies, c)
	}
}

func (w *Watch) open(c *stamp.Copy) {
	if c.Gone() || c.Records == nil {
		return
	}
	if w.copies == nil {
		w.copies, w.records, w.writers = make(map[*stamp.Copy]bool), make(map[content]record), make(map[writer]share)
	}
	w.copies[c] = false
	for i, r := range c.Records {
		if !(stamp.Claim{Copy: c, At: i}).IsOpen() {
			continue
		}
		at := content{c.Place.Topic, r.Sum}
		if w.records[at].copy != nil { // two equal ones are open
			w.repeated.add(at)
		}
		w.put(at, record{place: c.Place, time: r.Time, copy: c})
	}
}

func (w *Watch) end(at content, why counts.Exception, now int64) {
	r := w.records[at]
	r.copy, r.why, r.ended = nil, why, now
	w.put(at, r)
	w.ended = append(w.ended, at)
	if len(w.ended) > maxEnded {
		w.forgetOldest()
	}
}

func (w *Watch) forgetOldest() {
	if at := w.ended[0]; w.records[at].copy == nil {
		w.remove(at)
	}
	w.ended = w.ended[1:]
}

func (w *Watch) put(at content, r record) {
	w.remove(at)
	w.records[at] = r
	for _, by := range [...]writer{{r.place.Client, at.topic}, {"", at.topic}} {
		w.writers[by] = share{records: w.writers[by].records + 1}
	}
	w.busy.Store(true)
}

func (w *Watch) remove(at content) {
	r, known := w.records[at]
	if !known {
		return
	}
	delete(w.records, at)
	for _, by := range [...]writer{{r.place.Client, at.topic}, {"", at.topic}} {
		left := share{records: w.writers[by].records - 1}
		w.writers[by] = left
		if left.records == 0 {
			delete(w.writers, by)
		}
	}
	w.busy.Store(len(w.records) > 0)
}

// NoteRecognised forgets the records that have answered a retry. It must be called before their receipts end.
func (w *Watch) NoteRecognised(claims []stamp.Claim) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range claims {
		if c.Copy == nil {
			continue
		}
		at := content{c.Copy.Place.Topic, c.Copy.Records[c.At].Sum}
		if w.records[at].place == c.Copy.Place {
			w.remove(at)
		}
	}
}

// Unreadable notes that a copy will end because the log could not be read.
func (w *Watch) Unreadable(c *stamp.Copy) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, known := w.copies[c]; known {
		w.copies[c] = true
	}
}

// Sweep notes that the copies which were opened before expired will end, and forgets old records.
func (w *Watch) Sweep(expired, now int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.expired = expired
	for len(w.ended) > 0 && w.records[w.ended[0]].ended < now-endedTTL {
		w.forgetOldest()
	}
}

// Wants reports whether a batch of so many new messages is to be passed to Find. isNew says that its
// connection has just begun, so that it may belong to a producer that was made for a retry.
func (w *Watch) Wants(at stamp.Place, messages int, isNew bool) bool {
	if !w.busy.Load() {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	by := writer{at.Client, at.Topic}
	if own, known := w.writers[by]; known && own.compared < maxCompared {
		own.compared += messages
		w.writers[by] = own
		return true
	}
	return isNew && w.writers[writer{"", at.Topic}].records > 0
}

// Find counts the records of a new batch that look like retries, by the reason why they were not
// recognised. Each remembered record is found once.
func (w *Watch) Find(at stamp.Place, batch []stamp.Record, isNew bool) (found [len(counts.Exceptions)]int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range batch {
		equal := content{at.Topic, r.Sum}
		first, known := w.records[equal]
		switch sameClient := first.place.Client == at.Client; {
		case !known, first.time > r.Time, w.repeated.has(equal):
			continue
		case first.copy == nil && sameClient:
			found[first.why]++
		case first.copy != nil && sameClient && first.place != at:
			found[counts.OtherPartition]++
		case first.copy != nil && !sameClient && isNew:
			found[counts.OtherClient]++
		default:
			continue
		}
		w.remove(equal)
	}
	return found
}
