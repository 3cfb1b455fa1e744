package keying

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/upstream"
)

// A record without an id is stored each time that it comes. It must not end up after a later record of its record
// key that is left out.

// readRows tells a batch which of its records replace the value of their record key without having an id. Tombstones
// do that. On a compacted topic, any value does.
func (s *Step) readRows(kb *keyed.Batch, got *keyed.Reading) error {
	found := got.Keyed
	if slices.ContainsFunc(found.Lacking, func(l records.Lacking) bool { return !l.Tombstone }) {
		compacted, err := s.isCompacted(kb)
		if err != nil {
			return err
		}
		if compacted {
			found.Lacking = slices.Clone(found.Lacking)
			for i := range found.Lacking {
				found.Lacking[i].Tombstone = true
			}
		}
	}
	kb.ReadRows(s.cfg.Keys, &found, got.Batch)
	return nil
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
			What:   "a repeat is stored again, since a tombstone without an id has deleted its record key in between, or a value without an id has replaced it on a compacted topic",
			Remedy: "put the id into a header that all messages have, tombstones too, and name that header in the rule",
			Topic:  kb.Topic,
		})
	}
}

// keyless lists the records of a batch that have no key. The core gives them one while they are written in a turn.
type keyless []int

// note adds the records that have no key now.
func (all *keyless) note(kb *keyed.Batch) {
	for i := range kb.Records {
		if kb.Records[i].Key == (keys.Key{}) {
			*all = append(*all, i)
		}
	}
}

// reset takes those keys away again that are not stored. The shared store must not be asked for them.
func (all keyless) reset(k *keyed.Keys, kb *keyed.Batch) {
	if len(all) == 0 || kb.Verdict.Claim == nil || !kb.Verdict.Claim.Over() {
		return
	}
	stored := k.StoredOf(kb)
	for _, i := range all {
		if stored == nil || !stored[i] {
			kb.Records[i].Key = keys.Key{}
		}
	}
}

// overtakes reports whether a batch's verdict would write records before an earlier one without a key. That can
// happen only if slots can't be read.
func overtakes(kb *keyed.Batch) bool {
	v := &kb.Verdict
	return !v.Last && slices.ContainsFunc(kb.Records[:v.Write[0]], func(r keys.Record) bool { return r.Key == keys.Key{} })
}
