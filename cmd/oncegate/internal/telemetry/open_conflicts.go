package telemetry

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/skipped/inbox"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
	"github.com/oncegate/oncegate/proxy"
)

// This file shows the count of a rule's open conflicts: in the verdict, in the log, and as a gauge.

// OpenConflicts is the watch of one of a rule's dead-letter topics.
type OpenConflicts struct {
	*inbox.Watch
	Rule, Topics, DeadLetter string
	Inbox                    *inbox.Rule

	shownSince atomic.Int64 // in milliseconds; 0 while there is nothing to say
	// Only NoteCount uses these.
	logged        inbox.Count
	loggedFailure *notice.Kind
}

// ShowOpenConflicts sets the watches, by the names of their rules. A rule that is listed without any has no dead letters.
func (s *Server) ShowOpenConflicts(all map[string][]*OpenConflicts) { s.openConflicts.Store(&all) }

// AwaitLetterTopics says whether Kafka has yet to tell which dead-letter topics exist. Until it has, some have no watch.
func (s *Server) AwaitLetterTopics(isAwaited bool) { s.awaitsLetterTopics.Store(isAwaited) }

// watchesOf returns the watches of a rule, and whether it is listed.
func (s *Server) watchesOf(rule string) (watches []*OpenConflicts, isListed bool) {
	if all := s.openConflicts.Load(); all != nil {
		watches, isListed = (*all)[rule]
	}
	return watches, isListed
}

// openOf returns how many conflicts of a rule are open, or nil if nobody knows. An outdated count can only keep an alarm up.
func (s *Server) openOf(rule string) *ledger.Tally {
	watches, isKnown := s.watchesOf(rule)
	var sum ledger.Tally
	for _, w := range watches {
		status := w.Status()
		isKnown = isKnown && status.IsCurrent()
		sum.Open = min(sum.Open+status.Open, ledger.MaxCount+1)
		sum.Topics = append(sum.Topics, status.Topics...)
	}
	if !isKnown && sum.Open == 0 {
		return nil
	}
	return &sum
}

// NoteCount is called at each beat of a watch. It logs what has changed.
func (s *Server) NoteCount(w *OpenConflicts, status *inbox.Status) {
	if status.IsCurrent() {
		s.proxy.Stats().Messages.DeadLetters.Flagged.NoteRead(w.DeadLetter, w.Inbox.Has, status.HasRead)
	}
	about := []zap.Field{zap.String("rule", w.Rule), zap.String("dead_letter", w.DeadLetter)}
	switch {
	case status.Open == w.logged.Open && slices.Equal(status.Topics, w.logged.Topics) && status.Newest == w.logged.Newest &&
		status.Differences() == w.logged.Differences():
	case status.Open == 0:
		s.Log.Info("no conflict is open any more", about...)
	default:
		line := s.commandForOpen(w.Topics, status.Topics[0])
		remedy := strings.Replace(notice.OpenConflicts.Remedy, notice.OpenConflictsCommand, line.Quoted(), 1)
		notice.OpenConflicts.LogShown(s.Log.With(about...), "", zap.Int("open", status.Open), zap.Strings("topics", status.Topics),
			zap.String("detail", status.Differences()), zap.String("remedy", remedy))
	}
	var failure *notice.Kind
	if status.IsOverdue() {
		failure = failureToCount(status)
	}
	switch failure {
	case w.loggedFailure:
	case nil:
		s.Log.Info("the open conflicts are counted again", about...)
	default:
		failure.LogShown(s.Log.With(about...), "", zap.Error(status.Err), zap.String("remedy", failure.Remedy))
	}
	w.logged, w.loggedFailure = status.Count, failure
	if status.Open == 0 && failure == nil {
		w.shownSince.Store(0)
	} else {
		w.shownSince.CompareAndSwap(0, time.Now().UnixMilli())
	}
}

// failureToCount returns the notice for a count that is not current.
func failureToCount(status *inbox.Status) *notice.Kind {
	if status.IsDenied() {
		return notice.LettersDenied
	}
	return notice.ConflictsUncounted
}

// countedConflicts returns the signs of all watches.
func (s *status) countedConflicts(v *scene) (all []sign) {
	if s.awaitsLetterTopics.Load() {
		one := newSign(notice.ConflictsUncounted, Subject{})
		one.since, one.last, one.isOfStart = v.now, v.now, true
		all = append(all, one)
	}
	for _, rule := range v.rules {
		watches, _ := s.watchesOf(rule.Name)
		for _, w := range watches {
			for _, one := range w.signs(v.now) {
				one.isOfTrial = rule.Rule.Observe && one.Topic == ""
				all = append(all, one)
			}
		}
	}
	if s.cluster.LacksLogin() || s.notReady() != "" { // no count can begin, and another notice says why
		all = slices.DeleteFunc(all, func(one sign) bool { return one.isOfStart })
	}
	return all
}

func (w *OpenConflicts) signs(now time.Time) (all []sign) {
	status := w.Status()
	for _, topic := range status.Topics {
		one := newSign(notice.OpenConflicts, Subject{Topic: topic})
		one.open = &status.Count
		owner := "the rule " + w.Rule
		if match.IsOwnLetters(w.DeadLetter) { // the rule's other topics have counts of their own
			owner = "the topic " + topic
		}
		one.what = fmt.Sprintf("%s has %s skipped conflicts that wait for a decision", owner, status.Number())
		if status.Open == 1 {
			one.what = owner + " has 1 skipped conflict that waits for a decision"
		}
		all = append(all, one)
	}
	if !status.IsCurrent() {
		detail := w.DeadLetter
		if status.Err != nil {
			detail = shortened(detail + ": " + status.Err.Error())
		}
		one := newSign(failureToCount(status), Subject{Detail: detail})
		one.isOfStart = !status.IsOverdue()
		all = append(all, one)
	}
	since := now
	if at := w.shownSince.Load(); at != 0 {
		since = time.UnixMilli(at)
	}
	for i := range all {
		all[i].since, all[i].last = since, now
	}
	return all
}

// withoutDecided removes this process's own signs of conflicts that are all decided. While some are open, they name the clients.
func (s *status) withoutDecided(v *scene, all []sign) []sign {
	flagged := &s.proxy.Stats().Messages.DeadLetters.Flagged
	isDecided := func(rule *proxy.RuleState, topic string) bool {
		isRead := flagged.AreRead(topic) // before the count, which is then at least as new
		watches, _ := s.watchesOf(rule.Name)
		return isRead && len(watches) > 0 && !slices.ContainsFunc(watches, func(w *OpenConflicts) bool { return w.Status().Open > 0 })
	}
	return slices.DeleteFunc(all, func(one sign) bool {
		if one.kind != notice.ClientConflicts && one.kind != notice.ConflictsSkipped {
			return false
		}
		if one.more { // it stands for any topic
			return !slices.ContainsFunc(v.rules, func(r proxy.RuleState) bool { return r.Conflicts > 0 && !isDecided(&r, "") })
		}
		rule := v.ruleOf(one.Topic)
		return rule != nil && isDecided(rule, one.Topic)
	})
}

// isOnlyOpenConflicts reports whether the verdict would be Protected without the notices about open conflicts.
func isOnlyOpenConflicts(notices []Notice) bool {
	others := slices.DeleteFunc(slices.Clone(notices), func(n Notice) bool { return n.kind == notice.OpenConflicts })
	return len(others) < len(notices) && verdictOf(others).Level == notice.Protected
}
