package cli

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/telemetry"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/upstream"
)

// unmatchedWatch warns of the names and patterns in rules that match no topic.
type unmatchedWatch struct {
	proxy   *proxy.Proxy
	cluster *upstream.Cluster
	page    *telemetry.Warnings
	log     *zap.Logger

	matched map[string]bool // the names and patterns that have been seen to match
	warned  []string
	waiting map[string]telemetry.Warning // by name, those of warned that are no fault
}

const (
	// Kafka is asked more and more rarely, since a list of all topics can be large.
	maxUnmatchedInterval = time.Hour
	maxUnmatchedWarnings = 20
)

// run watches until ctx ends.
func (w *unmatchedWatch) run(ctx context.Context) {
	select {
	case <-w.cluster.Ready():
	case <-ctx.Done():
		return
	}
	w.matched, w.waiting = make(map[string]bool), make(map[string]telemetry.Warning)
	var asked []string // what was unmatched when Kafka was last asked
	var next time.Time
	interval := recheckInterval
	for {
		names := w.unmatched()
		if slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(asked, name) }) {
			next, interval = time.Time{}, recheckInterval
		}
		if len(names) > 0 && !w.cluster.LacksLogin() && time.Now().After(next) {
			asked = names
			names = w.ask(ctx, slices.Clone(names))
			next, interval = time.Now().Add(interval), min(2*interval, maxUnmatchedInterval)
		}
		w.warned = slices.DeleteFunc(w.warned, func(name string) bool {
			return !slices.Contains(names, name) && w.page.End(causeOfUnmatched(name))
		})
		w.compareWithWritten(names)
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return
		}
	}
}

// unmatched returns the names and patterns of the current rules that are not known to match a topic. It does not
// ask Kafka.
func (w *unmatchedWatch) unmatched() (all []string) {
	for _, r := range w.proxy.RuleStates() {
		names := match.Topics(r.Rule.Topics).Named()
		hasMessages := r.Stored+r.LeftOut+r.Repeated+r.NoID+r.Rejected > 0
		for _, name := range names {
			if _, isWritten := w.cluster.Leader(name, 0); isWritten || hasMessages && len(names) == 1 {
				w.matched[name] = true
			}
			if !w.matched[name] {
				all = append(all, name)
			}
		}
	}
	return all
}

// ask compares names with Kafka's topics, warns of those that match none, and returns them. If Kafka does not
// answer, it returns all: other code reports that.
func (w *unmatchedWatch) ask(ctx context.Context, names []string) []string {
	var existing []string
	matches := func(name string) bool {
		w.matched[name] = slices.ContainsFunc(existing, match.Topics(name).Has)
		return w.matched[name]
	}
	plain := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return strings.Contains(name, "*") })
	if len(plain) > 0 { // this usually spares the list of all topics
		existing, _ = existingTopics(ctx, w.cluster, plain)
		names = slices.DeleteFunc(names, matches)
	}
	if len(names) == 0 {
		return nil
	}
	existing, err := existingTopics(ctx, w.cluster, nil)
	if err != nil {
		return names
	}
	names = slices.DeleteFunc(names, matches)
	// A topic that a rule has by its very name is not the one that another name was meant for.
	candidates := slices.DeleteFunc(existing, func(topic string) bool { return w.matched[topic] })
	for _, name := range names[:min(len(names), maxUnmatchedWarnings)] {
		warning := warningOfUnmatched(name, candidates)
		delete(w.waiting, name)
		if warning.Kind == notice.TopicAwaited {
			w.waiting[name] = warning // compareWithWritten shows it
		} else {
			warn(w.page, w.log, causeOfUnmatched(name), warning)
		}
		if !slices.Contains(w.warned, name) {
			w.warned = append(w.warned, name)
		}
	}
	return names
}

// compareWithWritten shows the warnings about the names that wait for their topics. That is a fault after all, if clients write
// to a topic with a like name and no rule. names are those that are still unmatched.
func (w *unmatchedWatch) compareWithWritten(names []string) {
	maps.DeleteFunc(w.waiting, func(name string, _ telemetry.Warning) bool { return !slices.Contains(names, name) })
	if len(w.waiting) == 0 {
		return
	}
	written := w.writtenWithoutRule()
	for name, warning := range w.waiting {
		at := slices.IndexFunc(written, func(topic string) bool { return areAlike(name, topic) })
		if at >= 0 {
			warning = protectsNothing(name, "clients write to "+written[at]+", which has no rule; if that topic is meant, correct the rule")
		}
		warn(w.page, w.log, causeOfUnmatched(name), warning)
	}
}

// writtenWithoutRule returns the topics that clients write to, and that no rule matches.
func (w *unmatchedWatch) writtenWithoutRule() (topics []string) {
	producers, _ := w.proxy.ProducerStates()
	for _, p := range producers {
		topics = append(topics, p.Topic)
	}
	slices.Sort(topics)
	rules := w.proxy.RuleStates()
	return slices.DeleteFunc(slices.Compact(topics), func(topic string) bool {
		return slices.ContainsFunc(rules, func(r proxy.RuleState) bool { return match.Topics(r.Rule.Topics).Has(topic) })
	})
}

var notLetters = regexp.MustCompile(`[^a-z]+`)

// areAlike reports whether one name is a part of the other, as payments is of prod.payments. Only letters count.
func areAlike(a, b string) bool {
	a, b = notLetters.ReplaceAllString(strings.ToLower(a), ""), notLetters.ReplaceAllString(strings.ToLower(b), "")
	return a != "" && b != "" && (strings.Contains(a, b) || strings.Contains(b, a))
}

func protectsNothing(name, remedy string) telemetry.Warning {
	return telemetry.Warning{
		Kind:   notice.TopicUnseen,
		Remedy: remedy,
		Detail: name,
	}
}

var numbers = regexp.MustCompile(`[-_.]?[0-9]+`)

// warningOfUnmatched returns the warning about a name that matches no topic. That is a fault only if one of the
// candidates was probably meant. Otherwise no message is stored without its rule.
func warningOfUnmatched(name string, candidates []string) telemetry.Warning {
	// payments-3 is the next in a series, and no misspelling of payments-2.
	isSibling := func(topic string) bool {
		return numbers.ReplaceAllString(topic, "") == numbers.ReplaceAllString(name, "")
	}
	advice := match.Topics(name).AdviceIfUnmatched(slices.DeleteFunc(slices.Clone(candidates), isSibling))
	if advice != match.Topics(name).AdviceIfUnmatched(nil) {
		return protectsNothing(name, advice)
	}
	return telemetry.Warning{
		Kind:   notice.TopicAwaited,
		Remedy: advice,
		Detail: name,
	}
}

func causeOfUnmatched(name string) string { return "no topic for " + name }

// existingTopics returns those of the named topics that exist, or all topics if names is nil.
func existingTopics(ctx context.Context, cluster *upstream.Cluster, names []string) (existing []string, err error) {
	existing, _, err = lookForTopics(ctx, cluster, names)
	return existing, err
}

// lookForTopics is existingTopics. It also returns those that Kafka denies.
func lookForTopics(ctx context.Context, cluster *upstream.Cluster, names []string) (existing, denied []string, err error) {
	const version = 4 // the first that can ask without creating a topic
	req := upstream.AboutTopics(version, names)
	req.AllowAutoTopicCreation = false
	resp, err := kafkalog.AskAny(ctx, cluster, req, false)
	if err != nil {
		return nil, nil, err
	}
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		switch {
		case t.Topic == nil:
		case t.ErrorCode == wire.None:
			existing = append(existing, *t.Topic)
		case t.ErrorCode == wire.TopicAuthorizationFailed:
			denied = append(denied, *t.Topic)
		}
	}
	return existing, denied, nil
}
