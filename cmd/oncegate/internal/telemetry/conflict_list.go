package telemetry

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/audit/idtext"
	"github.com/oncegate/oncegate/internal/printable"
	"github.com/oncegate/oncegate/internal/skipped/inbox"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// Limits of a question about open conflicts.
const (
	maxShownConflicts = 20
	timeForLetters    = 3 * time.Second // below the server's ReadTimeout
)

// ConflictList is the response to GET /api/conflicts. docs/reference/output.md explains the fields.
type ConflictList struct {
	Open      int            `json:"open"`      // of all rules; ledger.MaxCount+1 stands for any higher number
	Current   bool           `json:"current"`   // otherwise, more or fewer may be open
	Conflicts []OpenConflict `json:"conflicts"` // the newest first
}

// OpenConflict is the last dead letter of an open conflict.
type OpenConflict struct {
	Time       *string  `json:"time"`
	Topic      string   `json:"topic"`
	DeadLetter string   `json:"dead_letter"`
	Partition  int32    `json:"partition"`
	Offset     int64    `json:"offset"`
	DiffersIn  []string `json:"differs_in"` // null if it could not be compared with its original
	ID         string   `json:"id,omitempty"`
	WhyNoID    string   `json:"why_no_id,omitempty"`
}

// listedLetter is a letter that the count of a watch lists.
type listedLetter struct {
	ledger.Listed
	watch *OpenConflicts
	count *inbox.Count
}

func (s *status) serveConflicts(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), timeForLetters)
	defer cancel()
	list, letters := s.newestConflicts()
	list.Conflicts = make([]OpenConflict, len(letters))
	refusal := s.whyNoIDsFor(r)
	for first, letter := range letters {
		// One reading gets all letters of a watch.
		if slices.ContainsFunc(letters[:first], func(earlier listedLetter) bool { return earlier.watch == letter.watch }) {
			continue
		}
		var rows []int
		var wanted []ledger.Listed
		for i, other := range letters {
			if other.watch == letter.watch {
				rows, wanted = append(rows, i), append(wanted, other.Listed)
			}
		}
		for n, c := range s.lister.Describe(ctx, letter.watch.Inbox, letter.count, wanted) {
			list.Conflicts[rows[n]] = letters[rows[n]].shown(c, refusal)
		}
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(printable.Lines(w)).Encode(list)
}

// newestConflicts returns a list without its conflicts, and their letters.
func (s *status) newestConflicts() (list ConflictList, letters []listedLetter) {
	list.Current = true
	areOwnRead := s.proxy.Stats().Messages.DeadLetters.Flagged.AreRead("") // before the counts, which are then at least as new
	for _, rule := range s.proxy.RuleStates() {
		watches, isListed := s.watchesOf(rule.Name)
		lacksOwn := rule.Conflicts > 0 && !areOwnRead
		list.Current = list.Current && (isListed && !lacksOwn || s.acceptsConflicts(&rule))
		for _, w := range watches {
			status := w.Status()
			list.Current = list.Current && status.IsCurrent()
			list.Open = min(list.Open+status.Open, ledger.MaxCount+1)
			for _, one := range status.Listed[:min(len(status.Listed), maxShownConflicts)] {
				letters = append(letters, listedLetter{one, w, &status.Count})
			}
		}
	}
	slices.SortFunc(letters, func(a, b listedLetter) int {
		return cmp.Or(ledger.NewestFirst(a.Listed, b.Listed), strings.Compare(a.Topic, b.Topic))
	})
	return list, letters[:min(len(letters), maxShownConflicts)]
}

// whyNoIDsFor returns "" if LOOKUP admits a caller.
func (s *Server) whyNoIDsFor(r *http.Request) string {
	switch g := s.lookupGuard.Load(); {
	case g == nil:
		return "ids are not shown with LOOKUP=off"
	case g.refusal(r) != "":
		return "ids are shown only on Oncegate's own machine, unless LOOKUP=all"
	}
	return ""
}

// shown returns the JSON of a letter. It has the id only if refusal is empty.
func (l *listedLetter) shown(c inbox.Conflict, refusal string) OpenConflict {
	one := OpenConflict{Time: idtext.Time(l.Time), Topic: l.Topic, Offset: l.Offset, DiffersIn: c.Parts}
	one.DeadLetter, one.Partition = l.watch.Inbox.Locate(l.count, l.Place)
	switch {
	case refusal != "":
		one.WhyNoID = refusal
	case l.watch.Inbox.HidesIDs():
		one.WhyNoID = "an id is not shown if it has the record key or the content"
	case !c.IsRead:
		one.WhyNoID = "a dead letter could not be read just now"
	case c.ID == "":
		one.WhyNoID = "a dead letter has no id under the current rule"
	default:
		one.ID = c.ID
	}
	return one
}
