package telemetry

import (
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
)

// This file decides what is worth waking somebody. The verdict can't say that. It shows a duplicate for a day, it counts the
// repeats that a rule only observes, and "Writes fail" hides a loss.

// goesOnFor is how long a cause of duplicates counts as present after it was last seen.
const goesOnFor = time.Minute

// levelsNeedingAttention returns the levels of the signs that need a person now.
func levelsNeedingAttention(v *scene, all []sign) map[notice.Level]bool {
	levels := make(map[notice.Level]bool)
	for i := range all {
		if s := &all[i]; s.needsAttention(v) {
			levels[s.level] = true
		}
	}
	// An outage also stops the reading of ids and of dead letters. It must not count as two incidents.
	if levels[notice.WritesFail] {
		delete(levels, notice.NotProtected)
	}
	return levels
}

func (s *sign) needsAttention(v *scene) bool {
	switch {
	case s.isPast:
		return false
	case s.kind == notice.FillingBehind:
		// Any backlog causes this, and it takes a second fault to make a duplicate. Reading that fails has another notice.
		return false
	case s.level == notice.MayBeLost:
		// A loss stays until somebody mends it. One that outlasts a change of the rule may be from a time with enforce.
		return !s.isOnlyObserved(v) || s.kind.Ends&notice.RuleChanged == 0
	case s.level == notice.NotProtected:
		isOver := s.kind.Ends&(notice.QuietHour|notice.QuietDay) != 0 && v.now.Sub(s.last) > goesOnFor
		return !isOver && !s.isOnlyObserved(v)
	}
	return s.level == notice.WritesFail
}

// isOnlyObserved reports whether the sign is about ids, and concerns only rules under observe.
func (s *sign) isOnlyObserved(v *scene) bool {
	switch {
	case !s.kind.IsAboutIDs():
		return false
	case s.rule != nil && !s.more:
		return s.rule.Rule.Observe
	}
	return len(v.rules) > 0 && !slices.ContainsFunc(v.rules, func(r proxy.RuleState) bool { return !r.Rule.Observe })
}
