package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/telemetry"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/upstream"
)

// ownLetterWatch follows the dead-letter topics that Oncegate creates itself. It finds those that exist, so that their open conflicts
// are counted, whichever Oncegate has written them. And it says before the first conflict if one can't be written.
type ownLetterWatch struct {
	cluster   *upstream.Cluster
	written   *counts.Letters
	conflicts *conflictWatches
	page      *telemetry.Warnings
	log       *zap.Logger
	next      latestRules
	isPending atomic.Bool            // the first check has not ended
	refusal   atomic.Pointer[string] // why conflicts can't be kept; nil unless Kafka has said so

	// After start, only run uses these.
	rules    config.Rules
	topics   []string // those that Kafka is known to have; nil until it has answered
	listedAt time.Time
	usableAt map[string]time.Time // by topic: when its conflicts were last known to have a place
	deniedAt map[string]time.Time // by dead-letter topic
}

// relistInterval is the time between two lists of all topics, which only a pattern needs. It is that of Kafka's own clients.
const relistInterval = 5 * time.Minute

// usableFor is the time after which a topic without problems is checked again. Somebody may have created or changed it.
const usableFor = time.Minute

// follow sets the rules that apply from now on. Only one goroutine may call it at a time.
func (w *ownLetterWatch) follow(rules config.Rules) { w.next.put(rules) }

// obstacle returns why a rollout must not go on, or "".
func (w *ownLetterWatch) obstacle() string {
	if why := w.refusal.Load(); why != nil {
		return "an enforced rule must keep its conflicts, but " + *why
	}
	if w.isPending.Load() {
		return "Kafka has not said yet whether the conflicts of a rule can be kept"
	}
	return ""
}

// start begins to watch with some rules, until ctx ends.
func (w *ownLetterWatch) start(ctx context.Context, rules config.Rules) {
	w.next = make(latestRules, 1)
	w.isPending.Store(slices.ContainsFunc(rules, config.Rule.WritesOwnLetters))
	w.use(ctx, rules)
	go w.run(ctx)
}

func (w *ownLetterWatch) use(ctx context.Context, rules config.Rules) {
	w.rules, w.listedAt, w.usableAt = rules, time.Time{}, make(map[string]time.Time)
	w.deniedAt = make(map[string]time.Time)
	w.conflicts.follow(ctx, rules, w.topics)
}

func (w *ownLetterWatch) run(ctx context.Context) {
	ready := w.cluster.Ready()
	var recheck <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case rules := <-w.next:
			w.use(ctx, rules)
		case <-ready:
			ready = nil
		case <-recheck:
		}
		if ready == nil {
			w.show(w.look(ctx))
			recheck = time.After(recheckInterval)
		}
	}
}

// look asks Kafka, and returns the problems of the topics.
func (w *ownLetterWatch) look(ctx context.Context) ([]deadletter.OwnProblem, error) {
	if w.cluster.LacksLogin() || !slices.ContainsFunc(w.rules, config.Rule.KeepsConflictsOpen) {
		return nil, nil
	}
	if err := w.findTopics(ctx); err != nil {
		return nil, err
	}
	w.conflicts.follow(ctx, w.rules, w.topics)
	sources := slices.DeleteFunc(w.rules.OwnLetterSources(w.topics), func(topic string) bool {
		return time.Since(w.usableAt[topic]) < usableFor
	})
	problems, err := deadletter.Kafka{Cluster: w.cluster}.CheckOwn(ctx, sources)
	if err == nil {
		for _, topic := range sources {
			w.usableAt[topic] = time.Now()
		}
	}
	for _, p := range problems {
		delete(w.usableAt, p.Source)
	}
	return problems, err
}

// findTopics updates w.topics. Between two lists, it asks only for the topics that a first conflict would create.
func (w *ownLetterWatch) findTopics(ctx context.Context) error {
	hasPattern := slices.ContainsFunc(w.rules, func(r config.Rule) bool {
		return r.KeepsConflictsOpen() && strings.Contains(string(r.Topics), "*")
	})
	if w.listedAt.IsZero() || hasPattern && time.Since(w.listedAt) > relistInterval {
		all, err := existingTopics(ctx, w.cluster, nil)
		if err != nil {
			return err
		}
		w.topics, w.listedAt = append([]string{}, all...), time.Now()
		return nil
	}
	for from := range w.written.BySource() { // a topic may be newer than the list
		w.topics = append(w.topics, from.Topic, from.DeadLetter)
	}
	slices.Sort(w.topics)
	w.topics = slices.Compact(w.topics)
	var absent []string
	for _, source := range w.rules.OwnLetterSources(w.topics) {
		for _, name := range match.AllOwnLetters(source) { // pods of 0.11.0 may still run
			if _, exists := slices.BinarySearch(w.topics, name); !exists && time.Since(w.deniedAt[name]) > relistInterval {
				absent = append(absent, name)
			}
		}
	}
	if absent == nil {
		return nil
	}
	created, denied, err := lookForTopics(ctx, w.cluster, absent)
	w.topics = append(w.topics, created...)
	for _, name := range denied {
		if match.IsFormerLetters(name) { // few users have rights on it, and Kafka logs each denial
			w.deniedAt[name] = time.Now()
		}
	}
	return err
}

// show shows the result of a check. Only Kafka's refusal stalls a rollout, since an error of the check may never end.
func (w *ownLetterWatch) show(problems []deadletter.OwnProblem, err error) {
	const cause = "own dead letters"
	defer w.isPending.Store(false)
	fatal := slices.DeleteFunc(slices.Clone(problems), func(p deadletter.OwnProblem) bool { return !p.Fatal })
	switch {
	case len(fatal) > 0:
		warn(w.page, w.log, cause, telemetry.Warning{Kind: notice.ConflictsCannotBeKept, Detail: withOthers(fatal), Remedy: fatal[0].Remedy})
		w.refusal.Store(new(withOthers(fatal) + "; " + fatal[0].Remedy))
		return
	case err != nil: // other code reports that Kafka can't be reached
		return
	case w.cluster.LacksLogin() && slices.ContainsFunc(w.rules, config.Rule.WritesOwnLetters):
		p := deadletter.NoLoginForConflicts
		warn(w.page, w.log, cause, telemetry.Warning{Kind: notice.ConflictsCannotBeKept, Detail: p.What, Remedy: p.Remedy})
	case len(problems) > 0:
		warn(w.page, w.log, cause, telemetry.Warning{Kind: notice.LetterTopicDoubtful, Detail: withOthers(problems), Remedy: problems[0].Remedy})
	default:
		w.page.End(cause)
	}
	w.refusal.Store(nil)
}

// withOthers returns the first of some problems, and how many more there are.
func withOthers(all []deadletter.OwnProblem) string {
	if len(all) == 1 {
		return all[0].What
	}
	return fmt.Sprintf("%s ('oncegate check kafka' names %d more)", all[0].What, len(all)-1)
}
