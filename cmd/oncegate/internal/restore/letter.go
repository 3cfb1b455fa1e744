package restore

import (
	"strings"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/idtext"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// Letter is a dead letter of the request's topic. Its bytes are valid only during the call that gets it.
type Letter struct {
	deadletter.Letter
	At      audit.Place   // in the request's Letters
	Address audit.Address // the same, for people
	// Time is its first timestamp there. With LogAppendTime, that is when it was skipped. Otherwise it is the message's own.
	Time int64
	ID   idtext.Match // if the request has IDs

	Original Deletion // only in Review
	IsLost   bool     // Kafka has lost its original; see Losses

	Standing ledger.Standing
	IsOpen   bool // it is flagged, and no decision covers it
	// With OnlyConflicts, these are set for a conflict that the topic lacks.
	IsSettled bool // a decision explains that
	Waits     bool // it needs a decision
}

// sent returns the earlier of a letter's own timestamp and that in the dead-letter topic.
func (l *Letter) sent() int64 {
	if l.Timestamp > 0 {
		return min(l.Time, l.Timestamp)
	}
	return l.Time
}

// letterOf returns an entry of the dead-letter topic, if it is a committed letter of the request's topic.
func (req Request) letterOf(b *audit.Batch, e *audit.Entry) (_ Letter, ok bool) {
	l, ok := deadletter.Unwrap(e.Record())
	return Letter{Letter: l, At: e.Place(), Address: req.Letters.Locate(e.Place()), Time: TimeOf(&l, e)}, ok && l.Topic == req.Topic.Name && !b.Aborted && !b.Open
}

// TimeOf returns Letter.Time for the letter in an entry.
func TimeOf(l *deadletter.Letter, e *audit.Entry) int64 { return l.FirstArrival(arrivalOf(e)).Time }

func arrivalOf(e *audit.Entry) deadletter.Arrival {
	return deadletter.Arrival{Offset: e.Offset, Time: e.Timestamp}
}

func recordsOf(letters []Letter) []identity.Record {
	all := make([]identity.Record, len(letters))
	for i := range letters {
		all[i] = letters[i].Record
	}
	return all
}

// identityOf returns the identity in a letter's rule.
func identityOf(rule string) string {
	_, text, _ := strings.Cut(rule, " ")
	return text
}

// places is a set of letters.
type places map[audit.Place]bool
