package keying

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/ids/replay"
	"github.com/oncegate/oncegate/proxy/internal/ids/keyed"
	"github.com/oncegate/oncegate/proxy/internal/report/notices"
	"github.com/oncegate/oncegate/proxy/internal/writer"
	"github.com/oncegate/oncegate/proxy/internal/writer/core"
)

// A record without an id is stored each time that it is sent. Suppose that a later record with the same record key
// is then skipped as a repeat. The record key would end with the wrong value, so such a repeat is stored again.

// readRecordKeys reads the record keys of a batch, if they may matter. A value without an id is an old record only where
// the last value counts, or may count. Elsewhere it is an event of its own, however often it comes.
func (s *Step) readRecordKeys(kb *keyed.Batch, got *keyed.Reading, compacted bool) {
	lastValueCounts := compacted || kb.Rule.Precaution == keyed.PrecautionOn
	_, mayBeCompacted := s.cfg.unknownPolicies.Load(kb.TopicID)
	kb.ValuesAreOld = lastValueCounts || mayBeCompacted
	kb.Compacted = lastValueCounts && !kb.Identity.OnCompacted // with that option, no record key has two values
	kb.ReadRecordKeys(s.cfg.Keys, &got.Keyed, got.Batch)
}

// prepareReplays must come before markReplays, for jobs whose ids are looked up.
func (s *Step) prepareReplays(jobs ...*job) error {
	var all []*keyed.Batch
	for _, j := range jobs {
		if j.kb.Rule != withoutIDs {
			s.cfg.Keys.MeetTopic(j.ctx, j.kb, j.isTopicEmpty)
			all = append(all, j.kb)
		}
	}
	return s.cfg.Keys.PrepareReplays(s.client.Ctx, all)
}

// NoteWritten is called for each stored part under a rule.
func (s *Step) NoteWritten(part *writer.Part) {
	if part.Origin != core.Filtered {
		s.cfg.Keys.NoteStoredWithoutSlot(idsOf(part), part.WrittenAt)
	}
}

// NoteCompleted is called when a part that was in doubt is stored without the filter, under its old stamp.
func (s *Step) NoteCompleted(part *writer.Part) {
	k, to := s.cfg.Keys, &part.To
	if k == nil || part.WrittenAt < 0 {
		return
	}
	if rule := k.Rules().Of(to.Name); rule.Enforced() {
		from := keys.Producer{ID: -1, Topic: to.Topic, Partition: to.Index}
		k.NoteStoredLate(s.newBatch(keyed.Origin{Topic: to.Name, TopicID: to.TopicID, Rule: rule, Producer: from}), part.Batch, part.WrittenAt)
	}
}

// noteUnchecked records that a batch is written without a check of its ids.
func (rep *reporter) noteUnchecked(topic []byte, topicID [16]byte) {
	if id := rep.client.Topics.ID(topic, topicID); id != [16]byte{} {
		rep.cfg.Keys.KeyStore().NoteUnchecked(id)
	}
}

// markReplays finds the repeats in a batch that must be stored again, and tells the user why.
func (s *Step) markReplays(kb *keyed.Batch) { s.noticeStoredAgain(kb, kb.MarkReplays(s.cfg.Keys)) }

func (s *Step) noticeStoredAgain(kb *keyed.Batch, causes []replay.Cause) {
	for _, cause := range slices.Compact(causes) {
		if kb.Rule.Precaution == keyed.PrecautionOn && cause != replay.AfterTombstone { // the user has asked for it
			continue
		}
		n := storedAgainNotices[cause]
		n.Topic = kb.Topic
		if _, mayBeCompacted := s.cfg.unknownPolicies.Load(kb.TopicID); mayBeCompacted && cause == replay.AfterTombstone {
			n.Remedy += "; if the topic is not compacted, give the user that the brokers see DESCRIBE_CONFIGS on it, and restart Oncegate"
		}
		s.client.Notice(n)
	}
}

var storedAgainNotices = map[replay.Cause]notices.Notice{
	replay.AfterTombstone: {
		What:   "a repeat is stored again, since a message without an id has deleted or replaced the value of its record key in between",
		Remedy: "put the id into a header that all messages have, tombstones too, and name that header in the rule",
	},
	replay.AfterNewValue: {
		What:   "a repeat on a compacted topic is stored again, so that its record key keeps the newest value",
		Remedy: "this precaution ends when the rule has been enforced for a whole window; if your programs never replay their messages, add precaution=off to the rule",
	},
	replay.AfterOldValue: {
		What:   "a repeat is stored again, since an older value of its record key was stored again after it",
		Remedy: "nothing, since this keeps the last value right; an earlier notice of one of your Oncegates says why the older value was stored again",
	},
	replay.NoRoom: {
		What:   "a repeat is stored again to be safe, since there are too many new values to remember",
		Remedy: "keep the ids in STATE_DIR or IDEMPOTENCY_STORE, so that the precaution ends after one window",
	},
}

var storedAgainUnresolved = notices.Notice{
	What:   "a retry is stored again, together with the later values of its record key, since the topic does not show whether its first attempt is stored",
	Remedy: "give the user that the brokers see READ on the topic; on a compacted topic, make min.compaction.lag.ms longer than producers go on retrying",
}
