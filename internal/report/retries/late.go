package retries

import (
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
)

// A program may stop waiting for an acknowledgement, and send its message again over the same connection. The
// first attempt then gets its acknowledgement after all, so it leaves no receipt, and both are stored.

// LateAfter is the time after which a response counts as late. Few programs stop waiting earlier.
const LateAfter = time.Second

// maxLate is how many messages are compared while responses are late. Comparing needs decoding, which must not slow
// down a client that is falling behind.
const maxLate = 10_000

// Late remembers the messages of one connection whose acknowledgements have just come late. The zero value is
// ready for use.
type Late struct {
	timestamps map[content]int64
	compared   int
	last       time.Duration // when the last late acknowledgement came, on the caller's clock
}

// NoteResponse records that a batch is acknowledged at the time now, after it has waited so long. It reports
// whether the batch should be passed to FindImpatient. That holds for late batches, and for those that are
// acknowledged soon after one, since they may have been waiting in the client's socket.
func (l *Late) NoteResponse(now, waited time.Duration) (mustCompare bool) {
	switch {
	case waited >= LateAfter:
		l.last = now
		if l.timestamps == nil {
			l.timestamps = make(map[content]int64)
		}
	case now-l.last >= LateAfter:
		*l = Late{}
	}
	return l.timestamps != nil && l.compared < maxLate
}

// FindImpatient counts the records of a batch that look like retries of messages in l, and adds the batch to
// l. Equal messages that were created in quick succession are a burst, and no retries.
func (w *Watch) FindImpatient(l *Late, topic uint32, batch []stamp.Record) (found int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	batch = batch[:min(len(batch), maxLate-l.compared)]
	l.compared += max(1, len(batch)) // a batch that can't be read counts, too
	for _, r := range batch {
		equal := content{topic, r.Sum}
		previous, known := l.timestamps[equal]
		if known && r.Time-previous >= LateAfter.Milliseconds() && !w.repeated.has(equal) {
			found++
		}
		l.timestamps[equal] = r.Time
	}
	return found
}
