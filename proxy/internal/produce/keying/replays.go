package keying

import (
	"slices"
	"sync"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/identity"
	"github.com/oncegate/oncegate/internal/recent"
	"github.com/oncegate/oncegate/internal/replay"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/upstream"
)

// A record without an id is stored each time that it comes. It must not end up after a later record of its record
// key that is left out.

// readRows tells a batch which of its records replace the value of their record key without having an id. Tombstones
// do that, and on a compacted topic any value does. Elsewhere only a value does that comes again: the known ones after
// it are then part of the same retry. One that is older than this process may have come before.
func (s *Step) readRows(kb *keyed.Batch, got *keyed.Reading) error {
	compacted, err := s.isCompacted(kb)
	if err != nil {
		return err
	}
	found := got.Keyed
	found.Lacking = slices.Clone(found.Lacking)
	var r identity.Record
	started := s.cfg.Clock.At(0).UnixMilli()
	for i := range found.Lacking {
		l := &found.Lacking[i]
		got.Batch.Record(l.Record, &r)
		if !l.Tombstone && r.Key != nil {
			l.Tombstone = compacted || s.cfg.withoutIDs.meet(found.Records[l.Record].Mark) || r.Timestamp < started
		}
	}
	kb.Compacted = compacted && !kb.Identity.OnCompacted // with that option, no record key has two values
	kb.ReadRecordKeys(s.cfg.Keys, &found, got.Batch)
	return nil
}

// markReplays finds the repeats in a batch that must be stored again, and tells the user why.
func (s *Step) markReplays(kb *keyed.Batch) {
	for _, cause := range slices.Compact(kb.MarkReplays(s.cfg.Keys)) {
		n := storedAgain[cause]
		n.Topic = kb.Topic
		s.client.Notice(n)
	}
}

var storedAgain = map[replay.Cause]notices.Notice{
	replay.AfterTombstone: {
		What:   "a repeat is stored again, since a message without an id has deleted or replaced the value of its record key in between",
		Remedy: "put the id into a header that all messages have, tombstones too, and name that header in the rule",
	},
	replay.AfterNewValue: {
		What:   "a repeat on a compacted topic is stored again, since its producer has just sent another value for its record key, which may be an old one whose id Oncegate has forgotten",
		Remedy: "this ends when Oncegate has enforced the rule for a whole window; with ids in STATE_DIR, a restart does not interrupt that",
	},
	replay.NoRoom: {
		What:   "a repeat is stored again, since Oncegate has no room to remember which record keys were deleted or written after it",
		Remedy: "put the id into a header that all messages have, tombstones too; keep the ids in STATE_DIR or IDEMPOTENCY_STORE",
	},
}

// recentMarks remembers the newest records without an id by their marks. The zero value is empty.
type recentMarks struct {
	mu    sync.Mutex
	marks recent.Map[uint64, struct{}]
}

// minRecentMarks limits the memory of recentMarks to about 2 MiB.
const minRecentMarks = 50_000

// meet adds a mark, and reports whether it was there.
func (m *recentMarks) meet(mark uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.marks.Min = minRecentMarks
	was := m.marks.Has(mark)
	m.marks.Put(mark, struct{}{})
	return was
}

// policy is what a broker has said of a topic's cleanup.policy.
type policy struct{ compacted, told bool }

// isCompacted reports whether the broker says that a batch's topic is compacted. It asks once for each topic.
func (s *Step) isCompacted(kb *keyed.Batch) (bool, error) {
	if kb.Identity.SkipsCompacted() { // readKeys has asked
		return false, nil
	}
	if known, ok := s.cfg.policies.Load(kb.TopicID); ok {
		return known.(policy).compacted, nil
	}
	compacted, told, err := s.ask.ViewLog(kb.Index).Compacts(s.client.Ctx)
	if err != nil && !upstream.IsFinal(err) {
		return false, err
	}
	s.cfg.policies.Store(kb.TopicID, policy{compacted, told})
	return compacted, nil
}

// noticeUntoldPolicy is called when repeats of a batch are left out.
func (s *Step) noticeUntoldPolicy(kb *keyed.Batch) {
	if known, ok := s.cfg.policies.Load(kb.TopicID); ok && !known.(policy).told {
		s.client.Notice(notices.Notice{
			What:   "can't find out whether a topic with a rule is compacted; if it is, a program that sends old messages again can leave an old value last",
			Remedy: "if the topic is compacted, give the user that the brokers see DESCRIBE_CONFIGS on it, and restart Oncegate",
			Topic:  kb.Topic,
		})
	}
}

// overtakes reports whether a batch's verdict would write records before an earlier one without a key. That can
// happen only if slots can't be read.
func overtakes(kb *keyed.Batch) bool {
	v := &kb.Verdict
	return !v.Last && slices.ContainsFunc(kb.Records[:v.Write[0]], func(r keys.Record) bool { return r.Key == keys.Key{} })
}
