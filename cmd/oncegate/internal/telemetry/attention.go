package telemetry

import (
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
)

// This file decides what is worth waking somebody. The verdict can't say that. It shows a duplicate for a day, it counts the
// repeats that a rule only observes, and "Writes fail" hides a loss.

const (
	// goesOnFor is how long a cause of duplicates counts as present after it was last seen.
	goesOnFor = time.Minute
	// lossPagesFor is how long a loss that is over needs attention. The page must have time to reach somebody, and must then
	// make room for the next incident.
	lossPagesFor = 5 * time.Minute
	// unrelatedAfter is how much older than an outage a sign must be, so that it has another cause.
	unrelatedAfter = 2 * time.Minute
)

// levelsNeedingAttention returns the levels of the signs that need a person now.
func levelsNeedingAttention(v *scene, all []sign) map[notice.Level]bool {
	all = slices.DeleteFunc(slices.Clone(all), func(s sign) bool { return !s.needsAttention(v) })
	// An outage also stops the reading of ids and of dead letters. It must not count as two incidents. But it must not
	// interrupt the page for an older state either.
	levels := make(map[notice.Level]bool)
	outageBegan := v.now
	for i := range all {
		if s := &all[i]; s.level == notice.WritesFail {
			levels[s.level] = true
			if s.since.Before(outageBegan) {
				outageBegan = s.since
			}
		}
	}
	for i := range all {
		s := &all[i]
		isOlder := s.hasLastedAllAlong() && outageBegan.Sub(s.since) > unrelatedAfter
		if s.level != notice.NotProtected || !levels[notice.WritesFail] || isOlder {
			levels[s.level] = true
		}
	}
	return levels
}

// needsAttention is true for a state while it lasts. For an event, it is true while that comes again and again, and for a
// short time after a loss.
func (s *sign) needsAttention(v *scene) bool {
	switch {
	case s.isPast, s.isOfStart:
		return false
	case s.kind == notice.FillingBehind:
		// Any backlog causes this, and it takes a second fault to make a duplicate. Reading that fails has another notice.
		return false
	case s.kind == notice.StateIncomplete:
		// The page OncegateRunningOut follows the same counter.
		return false
	case s.level == notice.MayBeLost:
		// A loss that outlasts a change of the rule may be from a time with enforce.
		isHarmless := s.isOnlyObserved(v) && s.kind.Ends&notice.RuleChanged != 0
		return !isHarmless && (!s.isEvent() || v.now.Sub(s.happened()) <= lossPagesFor)
	case s.level != notice.NotProtected:
		return s.level == notice.WritesFail
	case s.kind.IsAftermath || s.isOnlyObserved(v):
		return false
	case s.kind.Ends&notice.ClientChanged != 0:
		// The status page goes on showing a client that has left. One that comes for each message is seen again and again.
		isThere := func(p proxy.ProducerState) bool {
			return p.Used.IsZero() && p.Promise == proxy.Nothing && p.ClientID == s.ClientID // the row of an open connection
		}
		return v.now.Sub(s.last) <= goesOnFor || slices.ContainsFunc(v.producers, isThere)
	}
	return !s.isEvent() || v.now.Sub(s.last) <= goesOnFor
}

// isEvent reports whether the sign stays on the status page long after its cause.
func (s *sign) isEvent() bool {
	return s.kind.IsAftermath || s.kind.Ends&(notice.QuietHour|notice.QuietDay) != 0
}

// hasLastedAllAlong reports whether the sign's cause has been there ever since it began. Others keep the date of their first
// time, and an overdue count has that of the open conflicts.
func (s *sign) hasLastedAllAlong() bool {
	return !s.isEvent() && s.kind.Ends&(notice.QuietMinute|notice.StoreIsUp) == 0 && s.kind != notice.ConflictsUncounted
}

// happened returns when an event last took place. A source that takes its sign back by itself shows it as new all the time.
func (s *sign) happened() time.Time {
	if s.kind.Ends == notice.CauseIsGone {
		return s.since
	}
	return s.last
}

// isOnlyObserved reports whether the sign is about ids, and concerns only rules under observe.
func (s *sign) isOnlyObserved(v *scene) bool {
	switch {
	case s.isOfTrial:
		return true
	case !s.kind.IsAboutIDs():
		return false
	case s.rule != nil && !s.more:
		return s.rule.Rule.Observe
	}
	return len(v.rules) > 0 && !slices.ContainsFunc(v.rules, func(r proxy.RuleState) bool { return !r.Rule.Observe })
}
