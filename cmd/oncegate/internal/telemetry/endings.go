package telemetry

import (
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/ids/sizing"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
)

// ending reports whether the cause of a notice is gone.
type ending func(*scene, *sign) bool

// endings has the conditions that the page checks. The two others are a matter of the notice's source.
var endings = map[notice.End]ending{
	notice.RuleChanged:    ruleChanged,
	notice.RuleIsNew:      ruleIsNew,
	notice.RuleIsGone:     hasNoRule,
	notice.RuleIsEnforced: ruleIsEnforced,
	notice.RuleFindsIDs:   ruleFindsIDs,
	notice.WindowIsWhole:  windowIsWhole,
	notice.StoreIsUp:      storeIsUp,
	notice.StoreHasRoom:   storeHasRoom,
	notice.WritesSucceed:  writesSucceed,
	notice.ClientChanged:  clientChanged,
	notice.KafkaAnswers:   kafkaAnswers,
	notice.QuietMinute:    quietFor(time.Minute),
	notice.QuietHour:      quietFor(time.Hour),
	notice.QuietDay:       quietFor(lossShownFor),
}

const (
	errorShownFor = 10 * time.Second // bridges the successes between the errors of one cause
	lossShownFor  = 24 * time.Hour
)

// hasEnded reports whether one of the conditions holds that end the sign.
func (s *sign) hasEnded(v *scene) bool {
	ends := s.kind.Ends
	if s.more && ends != notice.Restart { // nothing is known of the other subjects
		ends = notice.QuietDay
	}
	for end, holds := range endings {
		if ends&end != 0 && holds(v, s) {
			return true
		}
	}
	return false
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

func storeIsUp(v *scene, _ *sign) bool { return !v.ids.StoreDown }

func storeHasRoom(v *scene, _ *sign) bool {
	return max(v.ids.StoreFill, v.ids.MemoryFill) < sizing.NearlyFull
}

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

// kafkaAnswers reports whether no write fails any more for which Oncegate has waited in vain. A quiet time alone would not do,
// since each attempt may take long.
func kafkaAnswers(v *scene, s *sign) bool {
	for to, f := range v.failures {
		if f.Attempt > 0 && !f.Left && !f.Since.IsZero() && shortened(to.Client) == s.ClientID {
			return false
		}
	}
	return v.now.Sub(s.last) > errorShownFor
}

// clientChanged reports whether an unprotected client has gone, or has come back protected.
func clientChanged(v *scene, s *sign) bool {
	return s.last.Before(v.listedAt) && !v.unprotected[s.ClientID]
}
