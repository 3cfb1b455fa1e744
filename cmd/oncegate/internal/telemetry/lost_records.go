package telemetry

import (
	"fmt"
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/report/notice"
)

// adviseOnLosses tells the signs about a log that went back when they end, and gives them a command that can be pasted.
func (s *status) adviseOnLosses(all []sign) {
	for i := range all {
		one := &all[i]
		if one.kind == notice.OpenConflicts && slices.ContainsFunc(all, isCurrentLoss) {
			// Until the replay, the tools can't see that a lost message has paid a conflict again.
			one.remedy = "first put back what Kafka has lost; then " + one.remedy
		}
		if one.cause != notice.OfLostRecords {
			continue
		}
		first, last := one.since, one.last
		for _, other := range all { // they become one notice
			if other.cause != one.cause || other.Topic != one.Topic || other.isPast != one.isPast {
				continue
			}
			if other.since.Before(first) {
				first = other.since
			}
			if other.last.After(last) {
				last = other.last
			}
		}
		one.remedy = s.remedyForLoss(one, first)
		if !one.isPast {
			one.what += ". Oncegate can't see when they are back, so this alarm ends at " + inUTC(last.Add(lossShownFor))
		}
	}
}

func isCurrentLoss(s sign) bool { return s.cause == notice.OfLostRecords && !s.isPast }

func (s *status) remedyForLoss(one *sign, noticedAt time.Time) string {
	if one.rule == nil || one.rule.Rule.DeadLetter == "" {
		return "a replay alone is not enough; follow " + notice.LossGuide
	}
	// A replay may have come before the loss was noticed. But a lost message whose id is known was stored within the window.
	since := noticedAt.Add(-one.rule.Window)
	line := s.restoreCommand(one.rule, one.Topic).With("by", identityOf(one.rule.Name)).With("since", inUTC(since)).DryRun()
	return fmt.Sprintf("send them again, and then run %s (%s)", line.Quoted(), notice.LossGuide)
}

func inUTC(t time.Time) string { return t.UTC().Format(time.RFC3339) }
