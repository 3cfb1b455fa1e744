package deadletter

import (
	"slices"
	"strconv"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// Kafka deletes only from the start of a log. So a purge moves the records that must stay: it writes them again at the end of
// their partition, with two more headers. These say where and when the record first arrived there. Whether a decision covers a
// letter depends on that, and must not change with a move.

// Arrival is the offset and the timestamp that a record got when it was first written to its dead-letter topic.
type Arrival struct{ Offset, Time int64 }

// movedHeaders are the last headers of a moved record. A letter ends with its own, so no client's message can pass for one.
var movedHeaders = [...]string{
	"oncegate-moved-from-offset",
	"oncegate-moved-from-timestamp",
}

// Move returns the copy of any record of a dead-letter topic, and its first arrival. current is the record's present offset and
// timestamp. The copy refers to the record's bytes.
func Move(r identity.Record, current Arrival) (moved identity.Record, first Arrival) {
	r, first = cutArrival(r, current)
	values := [len(movedHeaders)]string{strconv.FormatInt(first.Offset, 10), strconv.FormatInt(first.Time, 10)}
	r.Headers = appendHeaders(slices.Clip(r.Headers), movedHeaders[:], values[:])
	r.Timestamp, r.LogTime = current.Time, false
	return r, first
}

// FirstArrival returns current, the present offset and timestamp of a record, unless that has been moved.
func FirstArrival(r identity.Record, current Arrival) Arrival {
	_, first := cutArrival(r, current)
	return first
}

// FirstArrival is the same for a letter or a decision.
func (l *Letter) FirstArrival(current Arrival) Arrival {
	if l.movedFrom != nil {
		return *l.movedFrom
	}
	return current
}

// IsMoved reports whether a purge has written the letter again.
func (l *Letter) IsMoved() bool { return l.movedFrom != nil }

func cutArrival(r identity.Record, current Arrival) (identity.Record, Arrival) {
	r, from := cutMove(r)
	if from == nil {
		return r, current
	}
	return r, *from
}

// cutMove returns a record as it was before any move. from is nil if it was not moved.
func cutMove(r identity.Record) (_ identity.Record, from *Arrival) {
	before, added, isMoved := cutHeaders(r.Headers, movedHeaders[:])
	if !isMoved {
		return r, nil
	}
	offset, offsetErr := strconv.ParseInt(string(added[0].Value), 10, 64)
	time, timeErr := strconv.ParseInt(string(added[1].Value), 10, 64)
	if offsetErr != nil || timeErr != nil {
		return r, nil
	}
	r.Headers = before
	return r, &Arrival{offset, time}
}
