package telemetry

import (
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/ids/sizing"
	"github.com/oncegate/oncegate/proxy"
)

// ending reports whether the cause of a notice is gone.
type ending func(*scene, *sign) bool

// How long a notice stays after its cause was last seen, if nothing shows earlier that the cause is gone.
const (
	shownFor     = time.Hour
	lossShownFor = 24 * time.Hour // also for duplicates, since the next failure would bring more
	// errorShownFor bridges the successes between the errors of one cause.
	errorShownFor = 10 * time.Second
)

var (
	isQuiet           = quietFor(shownFor)
	retriesAreCovered = either(ruleIsNew, quietFor(lossShownFor))
)

func either(a, b ending) ending {
	return func(v *scene, s *sign) bool { return a(v, s) || b(v, s) }
}

func quietFor(d time.Duration) ending {
	return func(v *scene, s *sign) bool { return v.now.Sub(s.last) > d }
}

func ruleChanged(_ *scene, s *sign) bool { return s.ruleChanged }

func hasNoRule(_ *scene, s *sign) bool { return s.rule == nil }

func ruleIsEnforced(_ *scene, s *sign) bool { return s.rule != nil && s.rule.Rule.Enforced() }

// ruleIsNew reports whether the topic has got an enforced rule since the cause was last seen.
func ruleIsNew(v *scene, s *sign) bool { return s.ruleChanged && ruleIsEnforced(v, s) }

func ruleFindsIDs(_ *scene, s *sign) bool { return s.rule != nil && s.rule.Doubts.NoIDs == "" }

func storeIsUp(v *scene, _ *sign) bool { return !v.keys.StoreDown }

func storeHasRoom(v *scene, _ *sign) bool { return v.keys.StoreFill < sizing.NearlyFull }

// windowIsWhole reports whether the notice's rule knows the ids of its whole window. For a notice about no
// topic, all rules must.
func windowIsWhole(v *scene, s *sign) bool {
	isShort := func(r proxy.RuleState) bool { return r.Whole < r.Window }
	if s.Topic == "" {
		return !slices.ContainsFunc(v.rules, isShort)
	}
	return s.rule == nil || !isShort(*s.rule)
}

// writesSucceed reports whether the errors on the notice's topic have ended.
func writesSucceed(v *scene, s *sign) bool {
	return v.now.Sub(s.last) > errorShownFor && !v.failingTopics[s.Topic]
}

// clientChanged reports whether an unprotected client has gone, or has come back protected.
func clientChanged(v *scene, s *sign) bool {
	return s.last.Before(v.listedAt) && !v.unprotected[s.ClientID]
}
