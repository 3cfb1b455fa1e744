// Package shortage warns of rules whose keys are forgotten before their window is over.
package shortage

import (
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/sizing"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/notices"
)

const what = "ids were forgotten before IDEMPOTENCY_WINDOW was over, so their messages may be stored again"

// Warn says once for each rule that it lacks memory. It names the real window, and the setting with which
// all rules would have their whole windows at their present rates.
func Warn(board *notices.Board, log *zap.Logger, rules []keyed.RuleStats) {
	for _, r := range rules {
		if r.Dropped == 0 || r.Whole >= r.Window || slices.ContainsFunc(board.All(), func(n notices.Said) bool { return n.What == what && n.Topic == topics(r) }) {
			continue
		}
		wanted := 0.0
		for _, other := range rules {
			if other.Rule.Observe == r.Rule.Observe { // the others have a memory of their own
				wanted += float64(other.Keys) * max(1, other.Window.Seconds()/max(other.Whole, time.Second).Seconds())
			}
		}
		board.Say(log, notices.Notice{
			What: what, Topic: topics(r), Remedy: "at this rate, " + sizing.Advice(wanted, r.Rule.Observe),
			Detail: fmt.Sprintf("the real window is %s instead of %s, with %d ids", sizing.Time(r.Whole), sizing.Time(r.Window), r.Keys),
		})
	}
}

// topics returns the topics of a rule. A board would cut a long list short.
func topics(r keyed.RuleStats) string {
	list := string(r.Rule.Topics)
	return list[:min(len(list), 200)]
}
