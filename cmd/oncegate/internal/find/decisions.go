package find

import (
	"cmp"
	"slices"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/restore"
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/idtext"
)

// addDecisions lists the decisions about a letter's conflict, unless an earlier letter has brought them.
func (s *Story) addDecisions(l *restore.Letter, letters *audit.Topic) {
	for _, d := range l.Standing.Decisions {
		at := letters.Locate(audit.Place(d.Place))
		if len(s.Decisions) < maxListed && !slices.ContainsFunc(s.Decisions, func(listed Decision) bool { return listed.Address == at }) {
			s.Decisions = append(s.Decisions, Decision{at, idtext.Time(d.Time), d.Outcome, l.Address, d.Time})
			slices.SortStableFunc(s.Decisions, func(a, b Decision) int { return cmp.Compare(a.at, b.at) })
		}
	}
	if l.IsSettled {
		s.settled[l.Standing.Key] = l.Standing.Decision.Outcome
	}
}

func (s *search) addWaiting(c *restore.Conflict) error {
	story := s.stories[c.ID.Typed]
	if len(story.Waiting) < maxListed {
		story.Waiting = append(story.Waiting, Waiting{c.Address, c.Later, c.Advice(s.commands.Restore)})
	}
	if _, wasSettled := story.settled[c.Standing.Key]; wasSettled { // a late retry has opened it again
		delete(story.settled, c.Standing.Key)
		story.missing = max(story.missing, len(story.Waiting)-story.undecided)
	}
	return nil
}
