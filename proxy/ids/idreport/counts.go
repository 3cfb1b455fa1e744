package idreport

import (
	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/report/notices"
)

// This file counts the repeats that a rule has skipped, or would skip if it were enforced. A conflict is one with other content.

// CountSkipped counts the skipped records and the conflicts of an acknowledged batch. It warns if a skipped record may have been
// a new message, since its client sees only a success. written says of each record whether it was written.
func (rep *Reporter) CountSkipped(batch *idtable.Batch, written []bool) {
	skipped := 0
	for _, isWritten := range written {
		if !isWritten {
			skipped++
		}
	}
	rep.cfg.Stats.IDsLeftOut.Add(uint64(skipped))
	if skipped > 0 {
		rep.noticeUnknownPolicy(batch)
	}
	if skipped > 0 && batch.Rule != idtable.WithoutIDs { // without ids, only retries are skipped
		rep.checkSkipped(batch, written)
	}
	conflicts := batch.Verdict.Changed
	rep.cfg.Stats.IDConflicts.Add(uint64(conflicts))
	if conflicts > 0 {
		rep.client.NoticeOnce(notices.Notice{
			Kind:   notice.ClientConflicts,
			Remedy: conflictAdvice(batch.Rule),
			Topic:  batch.Topic,
		})
	}
}

// CountObserved follows the broker's success, at offset, for a batch whose rule only observes. It remembers the batch's ids,
// counts those that were known, and gives the notices. So the user sees what the rule would skip before enforcing it.
func (rep *Reporter) CountObserved(part *wire.ProducePartition, raw []byte, rule *idtable.Rule, offset int64) {
	if part.Batch.Transactional() { // an enforced rule would not check this batch either
		rep.CountWithoutRule(part, notice.ClientInTransaction)
		return
	}
	decoded, err := records.Open(raw)
	if err != nil {
		rep.CountWithoutRule(part, notice.BatchUnreadable)
		return
	}
	defer decoded.Release()
	topic, topicID := rep.TopicOf(part), rep.client.Topics.ID(part.Topic, part.TopicID)
	identity := rep.cfg.IDs.Identity(rule, topicID)
	identity.Topic = topic
	got, ok := rep.readObservedIDs(part, decoded, &identity)
	if !ok {
		return
	}
	rep.cfg.Stats.WithoutID.Add(uint64(len(got.Lacking)))
	rep.NoticeLacking(part, rule, got.Lacking)
	rep.NoticeUnseenParts(&identity, &got)
	t := tally{rule: rule, topic: topic}
	var repeats []ids.Repeat
	rep.cfg.IDs.Observe(rule, topic, topicID, got.Records, part.Index, offset, func(r ids.Repeat) {
		t.repeat(r)
		repeats = append(repeats, r)
	})
	isNew := rep.noteCountedAt(topic, part, offset)
	if !isNew { // the broker has recognised a retry
		return
	}
	t.NoID = uint64(len(got.Lacking))
	t.Stored = uint64(got.Declared) - t.Repeated
	rep.addTally(&t)
	rep.cfg.Stats.IDsRepeated.Add(t.Repeated)
	if t.Repeated > 0 {
		rep.NoticeRule(topic, notice.RepeatsObserved)
		rep.checkObserved(&idtable.Origin{Topic: topic, TopicID: topicID, Rule: rule}, raw, decoded, &identity, repeats)
	}
}

// countOtherValues counts the written records whose record key had another value before, under the identity "key". That is the
// record key plus the whole value, so they are stored as new messages. The user may have meant "record-key", and gets a notice.
func (rep *Reporter) countOtherValues(batch *idtable.Batch) {
	if batch.ValueDigests == nil { // another kind of rule
		return
	}
	n := rep.cfg.IDs.CountOtherValues(batch)
	rep.cfg.Stats.OtherValues.Add(uint64(n))
	if n > 0 {
		rep.client.NoticeOnce(notices.Notice{
			Kind:   notice.OtherValues,
			Remedy: "the rule's identity " + identity.KeyMeaning,
			Topic:  batch.Topic,
		})
	}
}
