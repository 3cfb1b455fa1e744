package keying

import (
	"slices"
	"sync"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/identity"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/upstream"
)

// A record without an id is stored each time that it comes. It must not end up after a later record of its record
// key that is left out.

// readRows tells a batch which of its records replace the value of their record key without having an id. Tombstones
// do that, and on a compacted topic any value does. Elsewhere only a value does that comes again: the known ones after
// it are then part of the same retry. One that is older than this process may have come before.
func (s *Step) readRows(kb *keyed.Batch, got *keyed.Reading) error {
	found := got.Keyed
	if slices.ContainsFunc(found.Lacking, func(l records.Lacking) bool { return !l.Tombstone }) {
		compacted, err := s.isCompacted(kb)
		if err != nil {
			return err
		}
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
	}
	kb.ReadRows(s.cfg.Keys, &found, got.Batch)
	return nil
}

// recentMarks remembers the newest records without an id by their marks. The zero value is empty.
type recentMarks struct {
	mu       sync.Mutex
	now, old map[uint64]struct{} // old is forgotten when now is full
}

// maxRecentMarks limits the memory of recentMarks to about 2 MiB.
const maxRecentMarks = 50_000

// meet adds a mark, and reports whether it was there.
func (m *recentMarks) meet(mark uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, inNow := m.now[mark]
	_, inOld := m.old[mark]
	if m.now == nil || len(m.now) >= maxRecentMarks {
		m.now, m.old = make(map[uint64]struct{}), m.now
	}
	m.now[mark] = struct{}{}
	return inNow || inOld
}

// isCompacted reports whether the broker says that a batch's topic is compacted. It asks once for each topic.
func (s *Step) isCompacted(kb *keyed.Batch) (bool, error) {
	if compacted, known := s.cfg.compacted.Load(kb.TopicID); known {
		return compacted.(bool), nil
	}
	compacted, _, err := s.ask.ViewLog(kb.Index).Compacts(s.client.Ctx)
	if err != nil && !upstream.IsFinal(err) {
		return false, err
	}
	s.cfg.compacted.Store(kb.TopicID, compacted)
	return compacted, nil
}

// passTombstones makes a batch write the records again that a tombstone would undo otherwise; see
// keys.Tombstones.
func passTombstones(s *Step, kb *keyed.Batch) {
	if kb.PassTombstones(s.cfg.Keys) > 0 {
		s.client.Notice(notices.Notice{
			What:   "a repeat is stored again, since a message without an id has deleted or replaced the value of its record key in between",
			Remedy: "put the id into a header that all messages have, tombstones too, and name that header in the rule",
			Topic:  kb.Topic,
		})
	}
}

// keyless knows the records of a batch that have no key. The core gives them one while they are written in a turn.
type keyless struct {
	rows    []keys.Row // as in keyed.Batch
	indexes []int
}

// note adds the records that have no key now.
func (all *keyless) note(kb *keyed.Batch) {
	for i := range kb.Records {
		if kb.Records[i].Key == (keys.Key{}) {
			all.indexes = append(all.indexes, i)
		}
	}
}

// reset takes those keys away again that a turn has not stored, since the shared store must not be asked for them.
// These records are written later. So the stored ones after them with the same record key have to be, too.
func (all *keyless) reset(k *keyed.Keys, kb *keyed.Batch) {
	if len(all.indexes) == 0 || kb.Verdict.Claim == nil || !kb.Verdict.Claim.Over() {
		return
	}
	stored := k.StoredOf(kb)
	if stored == nil {
		stored = make([]bool, len(kb.Records))
	}
	for _, i := range all.indexes {
		if !stored[i] {
			kb.Records[i].Key = keys.Key{}
		}
	}
	undone := make(map[uint64]bool)
	for i, row := range all.rows {
		switch {
		case row.Key == 0:
		case row.Deletes && !stored[i]:
			undone[row.Key] = true
		case stored[i] && undone[row.Key]:
			kb.Records[i].Key, kb.Records[i].Fine = keys.Key{}, keys.Fine{}
			all.indexes = append(all.indexes, i)
		}
	}
}

// overtakes reports whether a batch's verdict would write records before an earlier one without a key. That can
// happen only if slots can't be read.
func overtakes(kb *keyed.Batch) bool {
	v := &kb.Verdict
	return !v.Last && slices.ContainsFunc(kb.Records[:v.Write[0]], func(r keys.Record) bool { return r.Key == keys.Key{} })
}
