// Package retries detects the retries that Oncegate can't leave out: they go to another partition, come from
// another client, come after their receipt has ended, or come before or after their first attempt is acknowledged. They
// must be stored, but the user should know. No decision depends on this package.
package retries

import (
	"iter"
	"sync"
	"sync/atomic"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/report/counts"
)

const (
	// maxCompared is how many of a client's messages are compared after it has missed a success. Comparing
	// needs decoding, and a retry that never comes must not slow a busy client down for long.
	maxCompared = 100_000
	// After its receipt has ended, a record is remembered for endedTTL milliseconds. At most maxEnded such
	// records are remembered.
	maxEnded = 10_000
	endedTTL = 3_600_000
)

// Watch remembers the records for which a client got no success. If a topic has several equal ones, it
// remembers only the last. The zero value is ready for use. Times are in milliseconds.
type Watch struct {
	Resent                Resent
	ForResent, ForSamples Quota

	busy atomic.Bool // records is not empty

	mu       sync.Mutex
	repeated repeatFilter
	copies   map[*stamp.Copy]bool // true if the log could not be read for the copy
	records  map[content]record
	writers  map[writer]writerCounts
	ended    []content // the records whose receipts have ended, oldest first
	expired  int64     // copies that were opened before this time are too old
}

// content identifies equal records in one topic.
type content struct {
	topic uint32
	sum   uint64
}

// record is a record for which a client got no success.
type record struct {
	place stamp.Place
	time  int64            // its timestamp
	copy  *stamp.Copy      // nil once its receipt has ended
	spent bool             // its receipt has answered a retry
	why   counts.Exception // why the receipt has ended
	ended int64            // when the receipt has ended
}

// writer is a client that writes to a topic. An empty client stands for all clients of the topic.
type writer struct {
	client string
	topic  uint32
}

// writerCounts holds the counters of one writer.
type writerCounts struct {
	records  int // how many of its records are remembered
	compared int // how many of its messages were compared since those records last changed
}

// Follow updates the watch after a copy has changed. The copy must not change during the call.
func (w *Watch) Follow(c *stamp.Copy, now int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	unreadable, known := w.copies[c]
	if !known {
		w.open(c, now)
		return
	}
	for i, r := range c.Records {
		at, claim := content{c.Place.Topic, r.Sum}, stamp.Claim{Copy: c, At: i}
		isOver := !claim.IsOpen() && !claim.IsSpent()
		switch known := w.records[at]; {
		case known.copy != c: // the record was forgotten, or an equal one has replaced it
		case !isOver && !c.Gone(): // the receipt has not ended
			known.spent = claim.IsSpent()
			w.records[at] = known
		case isOver && r.Key != 0 && c.Complete():
			w.end(at, counts.NewerValue, now)
		case unreadable:
			w.end(at, counts.Unreadable, now)
		case claim.IsOpen() && c.Since() < w.expired:
			w.end(at, counts.TooLate, now)
		default: // the record is not stored, so its retry is no duplicate
			w.remove(at)
		}
	}
	if c.Gone() {
		delete(w.copies, c)
	}
}

func (w *Watch) open(c *stamp.Copy, now int64) {
	if c.Gone() || c.Records == nil {
		return
	}
	w.Resent.NoteFailure(c.Place.Client, now)
	if w.copies == nil {
		w.copies, w.records, w.writers = make(map[*stamp.Copy]bool), make(map[content]record), make(map[writer]writerCounts)
	}
	w.copies[c] = false
	for i, r := range c.Records {
		if !(stamp.Claim{Copy: c, At: i}).IsOpen() {
			continue
		}
		at := content{c.Place.Topic, r.Sum}
		w.Resent.forget(c.Place.Client, at)
		// If two equal records are open, the client probably repeats this one on purpose. If both are in the
		// same partition, that is a stronger sign, since a retry would have been skipped.
		switch first := w.records[at]; {
		case first.copy == nil:
		case first.place == c.Place:
			w.repeated.seeAgain(at)
		default:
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
		w.writers[by] = writerCounts{records: w.writers[by].records + 1}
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
		left := writerCounts{records: w.writers[by].records - 1}
		w.writers[by] = left
		if left.records == 0 {
			delete(w.writers, by)
		}
	}
	w.busy.Store(len(w.records) > 0)
}

// claimed yields the records whose receipts were claimed, each with its place.
func claimed(claims []stamp.Claim) iter.Seq2[content, stamp.Place] {
	return func(yield func(content, stamp.Place) bool) {
		for _, c := range claims {
			if c.Copy != nil && !yield(content{c.Copy.Place.Topic, c.Copy.Records[c.At].Sum}, c.Copy.Place) {
				return
			}
		}
	}
}

// NoteClaimed records that a retry has claimed these receipts. A further equal record is then a new message.
func (w *Watch) NoteClaimed(claims []stamp.Claim) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for at := range claimed(claims) {
		if known, ok := w.records[at]; ok {
			known.spent = true
			w.records[at] = known
		}
	}
}

// NoteRecognised forgets the records that have answered a retry. It must be called before their receipts end.
func (w *Watch) NoteRecognised(claims []stamp.Claim) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for at, place := range claimed(claims) {
		if w.records[at].place == place {
			w.remove(at)
		}
	}
}

// Unreadable records that a copy will be closed because the log could not be read.
func (w *Watch) Unreadable(c *stamp.Copy) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, known := w.copies[c]; known {
		w.copies[c] = true
	}
}

// Sweep forgets old records. It also records that the copies opened before expired are about to be closed for
// their age.
func (w *Watch) Sweep(expired, now int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.expired = expired
	for len(w.ended) > 0 && w.records[w.ended[0]].ended < now-endedTTL {
		w.forgetOldest()
	}
}

// Wants reports whether a batch with this number of new messages should be passed to Find. If so, it counts
// them as compared. isNew says that the batch's connection has just begun, so its producer may have been
// created for a retry.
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
		case first.copy != nil && sameClient && r.Key != 0 && !first.spent:
			// The receipt was passed over, since a newer value comes first in this very batch.
			found[counts.NewerValue]++
		case first.copy != nil && !sameClient && isNew:
			found[counts.OtherClient]++
		default:
			continue
		}
		w.remove(equal)
	}
	return found
}
