package idfilter

import (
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

// reporter updates the metrics and the status page for one connection, and gives its notices. It decides nothing.
// Its methods for counting are in counts.go and tally.go.
type reporter struct {
	cfg    *Config
	client *step.Client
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

// noticeRule gives a notice about the rule of a topic. An error is about the whole topic. Any other
// is given once for each client.
func (rep *reporter) noticeRule(topic string, why *notice.Kind) {
	n := notices.Notice{Kind: why, Topic: topic}
	if why.Logged == notice.AsError {
		rep.client.Notice(n)
	} else {
		rep.client.NoticeOnce(n)
	}
}

// skipRule counts the records of a batch that is stored without a check of its ids, and gives the notice that says why.
func (rep *reporter) skipRule(part *wire.ProducePartition, why *notice.Kind) {
	rep.cfg.Stats.WithoutID.Add(uint64(max(0, part.Batch.RecordCount)))
	rep.noteUnchecked(part.Topic, part.TopicID)
	rep.noticeRule(rep.topicOf(part), why)
}

// countUnchecked counts records with acks=0 that are written although their ids can't be checked now.
func (rep *reporter) countUnchecked(topic string, count int) {
	rep.cfg.Stats.IDsUnchecked.Add(uint64(max(0, count)))
	rep.noteUnchecked([]byte(topic), kafkaid.NoTopicID)
	rep.noticeRule(topic, notice.Acks0Unchecked)
}

// noteLacking counts the records of a batch that have no id, under an enforced rule.
func (rep *reporter) noteLacking(part *wire.ProducePartition, batch *idtable.Batch) {
	if !batch.IsUnreadable {
		rep.cfg.Stats.WithoutID.Add(uint64(len(batch.WithoutID)))
		rep.noticeLacking(part, batch.Rule, batch.WithoutID)
	}
}

// noticeLacking gives a notice that says why records of a batch have no id. It warns if most of the rule's records
// have none, so it must be called for every batch. Tombstones don't count, since few of them can have an id.
func (rep *reporter) noticeLacking(part *wire.ProducePartition, rule *idtable.Rule, lacking []records.Lacking) {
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
	n.Topic, n.Detail, n.Remedy = rep.topicOf(part), detail, remedyFor(lack.Why)
	rep.client.Notice(n)
}

// noticeConflicts warns that many records of a rule conflict.
func (rep *reporter) noticeConflicts(topic string, rule *idtable.Rule, name string) {
	n := notices.Notice{Kind: notice.ConflictsSkipped}
	if rule.Observe {
		n.Kind = notice.ConflictsObserved
	} else if rule.RejectConflicts {
		n.Kind = notice.ConflictsRejected
	}
	n.Topic, n.Detail, n.Remedy = topic, name, conflictAdvice(rule)
	rep.client.Notice(n)
}
