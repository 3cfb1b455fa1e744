// Package idreport counts what a rule has done, and gives its notices: for the metrics, the status page, the log and traces. It
// decides nothing.
//
// A notice is a warning for the user, in the log and on the status page. An equal notice is given only once, so a caller may
// raise it for each batch. A conflict is a record whose id is known with other content. A rule that observes skips nothing, and
// only counts.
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
	Tracer          Tracer // nil for none

	loggedRejected      notices.Once // by topic
	registry            registryFailures
	comparisons         sync.Map      // a *comparedSoFar for each comparison
	acknowledgedBatches stats.Counted // the last batches of idempotent producers, to recognise their retries
}

// Reporter reports on the batches of one connection. It is safe for concurrent use.
type Reporter struct {
	cfg    *Config
	client *step.Client
}

// New returns the reporter for a client.
func New(cfg *Config, client *step.Client) Reporter { return Reporter{cfg, client} }

// NoticeTopic gives a notice about a topic. It names no client, so it is given once for all of them.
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

// LogRejection logs why a rule has rejected some records. It does so only the first time for each topic, so that a client can't
// flood the log.
func (rep *Reporter) LogRejection(topic string, count int, why string) {
	if isFirst := rep.cfg.loggedRejected.ForName(topic); isFirst {
		notice.RuleRefuses.Log(rep.client.Log(), zap.String("topic", topic), zap.Int("records", count), zap.String("why", why))
	}
}

// CountStoreDown counts the records that are stored without a check of their ids because the shared store is down, and warns
// for their topics. round has the batches that were looked up together, and count is the number of such records in all.
func (rep *Reporter) CountStoreDown(round []*idtable.Batch, count int) {
	if count == 0 {
		return
	}
	rep.cfg.Stats.IDsUnchecked.Add(uint64(count))
	for _, batch := range round {
		rep.NoticeRule(batch.Topic, notice.StoreWasDown)
	}
}

// CountNotStamped counts a batch that is forwarded past its topic's new rule, as records without an id. Its idempotent producer
// may have an earlier batch that is not stored. With Oncegate's stamp, the broker could not see that gap in the sequence numbers.
func (rep *Reporter) CountNotStamped(part *wire.ProducePartition) {
	rep.cfg.Stats.WithoutID.Add(uint64(max(0, part.Batch.RecordCount)))
}

// conflictAdvice returns what the user can do about the conflicts of a rule. A conflict may be another message, or a true repeat
// with a new time. The original's digest can't tell the two apart, so the advice covers both.
//
// Each result is a constant, so that a batch with conflicts causes no allocation.
func conflictAdvice(rule *idtable.Rule) string {
	const (
		addOption     = "if they are repeats that only have a new time, name it with ignore=, or the other fields with compare="
		narrowCompare = "if they are repeats, remove the parts that change from compare="
		link          = " (" + notice.SkippedGuide + ")"
		observed      = "'oncegate check kafka' names the fields in which they differ: "
		rejected      = ", or remove conflict=reject; otherwise give each its own id" + link
		keepThem      = "; otherwise remove conflict=drop from the rule, so that none is lost" + link
		restore       = "run " + notice.ConflictsCommand + ", which says how to put each back or dismiss it" + link
		decide        = "run " + notice.OpenConflictsCommand + ", which lists them; then put each back, or dismiss it" + link
	)
	var without, with string // for a rule without compare=, and one with it
	switch {
	case rule.Observe:
		without, with = observed+addOption+link, observed+narrowCompare+link
	case rule.RejectConflicts:
		without, with = addOption+rejected, narrowCompare+rejected
	case !rule.HasLetters():
		without, with = addOption+keepThem, narrowCompare+keepThem
	case !rule.KeepsConflicts: // it has letters of them, but counts none as open
		without, with = addOption+"; otherwise "+restore, restore
	default:
		without, with = addOption+"; otherwise "+decide, decide
	}
	if rule.Compare == "" {
		return without
	}
	return with
}

const correctRuleAdvice = "; or correct the rule with 'oncegate check kafka' or 'oncegate audit --suggest'"

// remedyFor returns what the user can do about records that have no id for this reason.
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

// NoticeRule gives a notice about the rule of a topic. A notice that is logged as an error concerns the whole topic, and is given
// once. Any other is given once for each client, so that the user sees which ones are affected.
func (rep *Reporter) NoticeRule(topic string, why *notice.Kind) {
	n := notices.Notice{Kind: why, Topic: topic}
	if why.Logged == notice.AsError {
		rep.client.Notice(n)
	} else {
		rep.client.NoticeOnce(n)
	}
}

// CountWithoutRule reports a batch that is stored without its rule, for the reason why. It counts the records as having no id,
// records that the store lacks their ids, and gives the notice.
func (rep *Reporter) CountWithoutRule(part *wire.ProducePartition, why *notice.Kind) {
	rep.cfg.Stats.WithoutID.Add(uint64(max(0, part.Batch.RecordCount)))
	rep.SaveUnchecked(part.Topic, part.TopicID)
	rep.NoticeRule(rep.TopicOf(part), why)
}

// CountUnchecked counts records with acks=0 that are written although their ids can't be checked now, and gives a notice. Their
// client would not see an error, so a refusal would lose them.
func (rep *Reporter) CountUnchecked(topic string, count int) {
	rep.cfg.Stats.IDsUnchecked.Add(uint64(max(0, count)))
	rep.SaveUnchecked([]byte(topic), kafkaid.NoTopicID)
	rep.NoticeRule(topic, notice.Acks0Unchecked)
}

// CountLacking counts the records of a batch that have no id under an enforced rule, and gives the notice that says why.
func (rep *Reporter) CountLacking(part *wire.ProducePartition, batch *idtable.Batch) {
	if !batch.IsUnreadable { // such a batch was counted when it could not be read
		rep.cfg.Stats.WithoutID.Add(uint64(len(batch.WithoutID)))
		rep.NoticeLacking(part, batch.Rule, batch.WithoutID)
	}
}

// NoticeLacking gives a notice that says why records of a batch have no id. If most of the rule's newest records have none, the
// notice is about the rule. Otherwise it is about this client. To know that share, it must be called for every batch.
// Tombstones don't count, since few of them can have an id.
func (rep *Reporter) NoticeLacking(part *wire.ProducePartition, rule *idtable.Rule, lacking []records.Lacking) {
	var lack identity.Lack
	without := 0
	for i := range lacking {
		if lacking[i].Tombstone {
			continue
		}
		without++
		// The notice has room for one reason. It takes the last record's, but prefers one for which missing=reject refuses.
		if lacking[i].Why.IsRejected() || !lack.Why.IsRejected() {
			lack = lacking[i].Lack
		}
	}
	with := max(0, int(part.Batch.RecordCount)-len(lacking))
	detail, mostLackID := rep.cfg.Stats.Rules.Of(rule.Name()).NoteIDs(with, without, stats.Lack{Part: lack.Part, Why: lack.Why.String()})
	var n notices.Notice
	areRejected := rule.Enforced() && rule.RejectMissing && lack.Why.IsRejected()
	switch {
	case without == 0, areRejected && !mostLackID: // a few rejected records need no notice, since their client gets an error
		return
	case areRejected:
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

// noticeConflicts warns that many of a rule's newest records are conflicts, and says what becomes of them. name is the rule's
// name on the status page.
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

// SaveUnchecked records that a batch is written without a check of its ids. The store lacks these ids, so no Oncegate's status
// page may go on saying that it has all of them. A request names a topic by its name or by its id, so either may be empty.
func (rep *Reporter) SaveUnchecked(topic []byte, topicID kafkaid.TopicID) {
	if id := rep.client.Topics.ID(topic, topicID); id != kafkaid.NoTopicID {
		rep.cfg.IDs.SaveUnchecked(id)
	}
}

// noticeUnknownPolicy warns that repeats were skipped on a topic that may be compacted: the broker does not tell. If it is, a
// skipped repeat can leave an old value as the last one of its record key.
func (rep *Reporter) noticeUnknownPolicy(batch *idtable.Batch) {
	// IsOffOnCompacted is true for an id of only record key or content. For such a rule, package idfilter gives a notice itself.
	if rep.cfg.IsPolicyUnknown(batch.TopicID) && batch.Rule.DependsOnPolicy() && !batch.Identity.IsOffOnCompacted() {
		rep.client.Notice(notices.Notice{Kind: notice.PolicyUnknown, Topic: batch.Topic})
	}
}
