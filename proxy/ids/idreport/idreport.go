// Package idreport counts what a rule has done, and gives its notices: for the metrics, the status page and the log. It decides
// nothing.
package idreport

import (
	"sync"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/report/notices"
	"github.com/oncegate/oncegate/proxy/stats"
	"github.com/oncegate/oncegate/proxy/step"
)

// Config holds what the reporters of all connections share.
type Config struct {
	*step.Common
	IDs *idtable.Table
	// IsPolicyUnknown reports whether a broker has refused to tell a topic's cleanup.policy.
	IsPolicyUnknown func(kafkaid.TopicID) bool

	loggedRejected      notices.Once // by topic
	registry            registryFailures
	comparisons         sync.Map      // a *comparedSoFar for each comparison
	acknowledgedBatches stats.Counted // of idempotent producers; see noteSequences
}

// Reporter reports on the batches of one connection. It is safe for concurrent use.
type Reporter struct {
	cfg    *Config
	client *step.Client
}

// New returns the reporter for a client.
func New(cfg *Config, client *step.Client) Reporter { return Reporter{cfg, client} }

// NoticeTopic gives a notice about a topic, whichever client has met its cause.
func (rep *Reporter) NoticeTopic(topic string, why *notice.Kind) {
	rep.client.Notice(notices.Notice{Kind: why, Topic: topic})
}

// NoticeClient gives a notice once for each client. topic may be empty.
func (rep *Reporter) NoticeClient(topic string, why *notice.Kind) {
	rep.client.NoticeOnce(notices.Notice{Kind: why, Topic: topic})
}

// NoticeLetters gives a notice about the dead-letter topic of a batch.
func (rep *Reporter) NoticeLetters(batch *idtable.Batch, why *notice.Kind) {
	rep.client.Notice(notices.Notice{Kind: why, Topic: batch.Topic, Detail: batch.Rule.DeadLetterFor(batch.Topic)})
}

// LogRejection says why a rule has rejected some records, the first time for each topic.
func (rep *Reporter) LogRejection(topic string, count int, why string) {
	if isFirst := rep.cfg.loggedRejected.ForName(topic); isFirst {
		notice.RuleRefuses.Log(rep.client.Log(), zap.String("topic", topic), zap.Int("records", count), zap.String("why", why))
	}
}

// CountForwarded counts the records of a round that are stored unchecked, since the store is down.
func (rep *Reporter) CountForwarded(round []*idtable.Batch, count int) {
	if count == 0 {
		return
	}
	rep.cfg.Stats.IDsUnchecked.Add(uint64(count))
	for _, batch := range round {
		rep.NoticeRule(batch.Topic, notice.StoreWasDown)
	}
}

// CountNotStamped counts a batch that is stored without its rule, since its producer's earlier batches are not all stored.
func (rep *Reporter) CountNotStamped(part *wire.ProducePartition) {
	rep.cfg.Stats.WithoutID.Add(uint64(max(0, part.Batch.RecordCount)))
}

// conflictAdvice returns the next step for the conflicts of a rule. Oncegate keeps only a digest of the original, so it
// can't tell a new time from another message.
//
// It is called for each batch with conflicts, so each result is a constant.
func conflictAdvice(rule *idtable.Rule) string {
	const (
		addOption     = "if they are repeats that only have a new time, name it with ignore=, or the other fields with compare="
		narrowCompare = "if they are repeats, remove the parts that change from compare="
		link          = " (" + notice.SkippedGuide + ")"
		observed      = "'oncegate check kafka' names the fields in which they differ: "
		rejected      = ", or remove conflict=reject; otherwise give each its own id" + link
		keepThem      = "; otherwise remove conflict=drop from the rule, so that none is lost" + link
		restore       = "run " + notice.ConflictsCommand + ", which says how to put each back or dismiss it" + link
	)
	var without, with string // for a rule without compare=, and one with it
	switch {
	case rule.Observe:
		without, with = observed+addOption+link, observed+narrowCompare+link
	case rule.RejectConflicts:
		without, with = addOption+rejected, narrowCompare+rejected
	case !rule.HasLetters():
		without, with = addOption+keepThem, narrowCompare+keepThem
	default:
		without, with = addOption+"; otherwise "+restore, restore
	}
	if rule.Compare == "" {
		return without
	}
	return with
}

const correctRuleAdvice = "; or correct the rule with 'oncegate check kafka' or 'oncegate audit --suggest'"

// remedyFor returns advice about records that have no id.
func remedyFor(why identity.Why) string {
	if remedy := why.Remedy(); remedy != "" {
		return remedy
	}
	switch why {
	case identity.Missing:
		return "send that part in every message (names must match exactly)" + correctRuleAdvice
	case identity.NoValue, identity.Unreadable:
		return "send values in the format that the rule names" + correctRuleAdvice
	case identity.Ambiguous:
		return "send each name on the id's path only once in a value" + correctRuleAdvice
	case identity.TooLarge:
		return "send smaller or flatter values, or send the id in a header and use header:NAME in the rule"
	case identity.UnknownSchema:
		return "set SCHEMA_REGISTRY_URL to the registry that the producers use" + correctRuleAdvice
	}
	return "give that part a value in every message" + correctRuleAdvice
}

// NoticeRule gives a notice about the rule of a topic. An error is about the whole topic. Any other
// is given once for each client.
func (rep *Reporter) NoticeRule(topic string, why *notice.Kind) {
	n := notices.Notice{Kind: why, Topic: topic}
	if why.Logged == notice.AsError {
		rep.client.Notice(n)
	} else {
		rep.client.NoticeOnce(n)
	}
}

// SkipRule counts the records of a batch that is stored without a check of its ids, and gives the notice that says why.
func (rep *Reporter) SkipRule(part *wire.ProducePartition, why *notice.Kind) {
	rep.cfg.Stats.WithoutID.Add(uint64(max(0, part.Batch.RecordCount)))
	rep.SaveUnchecked(part.Topic, part.TopicID)
	rep.NoticeRule(rep.TopicOf(part), why)
}

// CountUnchecked counts records with acks=0 that are written although their ids can't be checked now.
func (rep *Reporter) CountUnchecked(topic string, count int) {
	rep.cfg.Stats.IDsUnchecked.Add(uint64(max(0, count)))
	rep.SaveUnchecked([]byte(topic), kafkaid.NoTopicID)
	rep.NoticeRule(topic, notice.Acks0Unchecked)
}

// CountLacking counts the records of a batch that have no id, under an enforced rule.
func (rep *Reporter) CountLacking(part *wire.ProducePartition, batch *idtable.Batch) {
	if !batch.IsUnreadable {
		rep.cfg.Stats.WithoutID.Add(uint64(len(batch.WithoutID)))
		rep.NoticeLacking(part, batch.Rule, batch.WithoutID)
	}
}

// NoticeLacking gives a notice that says why records of a batch have no id. It warns if most of the rule's records
// have none, so it must be called for every batch. Tombstones don't count, since few of them can have an id.
func (rep *Reporter) NoticeLacking(part *wire.ProducePartition, rule *idtable.Rule, lacking []records.Lacking) {
	var lack identity.Lack
	without := 0
	for i := range lacking {
		if lacking[i].Tombstone {
			continue
		}
		without++
		if lacking[i].Why.IsRejected() || !lack.Why.IsRejected() {
			lack = lacking[i].Lack
		}
	}
	with := max(0, int(part.Batch.RecordCount)-len(lacking))
	detail, mostLackID := rep.cfg.Stats.Rules.Of(rule.Name()).NoteIDs(with, without, stats.Lack{Part: lack.Part, Why: lack.Why.String()})
	var n notices.Notice
	switch rejects := rule.Enforced() && rule.RejectMissing && lack.Why.IsRejected(); {
	case without == 0, rejects && !mostLackID: // the client gets an error
		return
	case rejects:
		n.Kind = notice.RuleRejectsAll
	case mostLackID:
		n.Kind = notice.RuleFindsNoIDs
	default:
		n.Kind = notice.IDsMissing
		n.Client = rep.client.Name()
	}
	n.Topic, n.Detail, n.Remedy = rep.TopicOf(part), detail, remedyFor(lack.Why)
	rep.client.Notice(n)
}

// noticeConflicts warns that many records of a rule conflict.
func (rep *Reporter) noticeConflicts(topic string, rule *idtable.Rule, name string) {
	n := notices.Notice{Kind: notice.ConflictsSkipped}
	if rule.Observe {
		n.Kind = notice.ConflictsObserved
	} else if rule.RejectConflicts {
		n.Kind = notice.ConflictsRejected
	}
	n.Topic, n.Detail, n.Remedy = topic, name, conflictAdvice(rule)
	rep.client.Notice(n)
}

// SaveUnchecked records that a batch is written without a check of its ids.
func (rep *Reporter) SaveUnchecked(topic []byte, topicID kafkaid.TopicID) {
	if id := rep.client.Topics.ID(topic, topicID); id != kafkaid.NoTopicID {
		rep.cfg.IDs.SaveUnchecked(id)
	}
}

// noticeUnknownPolicy gives a notice if Oncegate does not know whether a batch's topic is compacted, unless the filter has
// given one. It is called when repeats are skipped.
func (rep *Reporter) noticeUnknownPolicy(batch *idtable.Batch) {
	if rep.cfg.IsPolicyUnknown(batch.TopicID) && batch.Rule.DependsOnPolicy() && !batch.Identity.SkipsCompacted() {
		rep.client.Notice(notices.Notice{Kind: notice.PolicyUnknown, Topic: batch.Topic})
	}
}
