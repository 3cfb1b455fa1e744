package keying

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/joinplan"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// Package coalesce may join several of a client's requests into one, which is called a group. The client's batches
// are then the parts of a joined batch. A joined batch is decided like any other. But if the result could differ
// from what its parts would get one by one, the batch is split again.

// JoinRule reports whether a batch has an enforced rule. keptApart reports whether the batch can't be joined with
// others, because the user may not read its topic.
func (s *Step) JoinRule(part *wire.ProducePartition) (enforced, keptApart bool) {
	if s.cfg.Keys == nil || s.rules.chooseRule(part, s.rules.topicRule(part.Topic, part.TopicID)).rule == nil {
		return false, false
	}
	return true, s.login.KeepsApart(part)
}

// EndsTombstones reports whether the last request with ids had new values for deleted record keys. The next request
// may have to wait for its response; see awaitOrder.
func (s *Step) EndsTombstones() bool { return s.endsTombstones }

// AwaitTurn waits for the earlier batches that Decide may have to wait for: those of the same idempotent producer,
// and those with new values for deleted record keys. It reports whether there were any.
func (s *Step) AwaitTurn() (waited bool, err error) {
	if s.cfg.Keys == nil {
		return false, nil
	}
	if s.endsTombstones && s.hasInFlight((*keyed.Batch).HasValuesAfterTombstone) {
		waited = true
		if err := s.awaitKeyed((*keyed.Batch).HasValuesAfterTombstone); err != nil {
			return waited, err
		}
	}
	for i := range s.view.Partitions {
		part := &s.view.Partitions[i]
		if part.Batch.ProducerID < 0 {
			continue
		}
		by := keys.Producer{Topic: s.client.Topics.Known(part.Topic, part.TopicID), Partition: part.Index, ID: part.Batch.ProducerID}
		same := func(other *keyed.Batch) bool { return other.Producer == by }
		if s.hasInFlight(same) {
			waited = true
			if err := s.awaitKeyed(same); err != nil {
				return waited, err
			}
		}
	}
	return waited, nil
}

// mayDecideJoined reports whether a joined batch can be decided as a whole.
func (s *Step) mayDecideJoined(p *step.Request, kb *keyed.Batch, got *keyed.Reading) bool {
	j := p.Group.Joined[kb.Index]
	kb.Parts = j.Counts
	if j.Remaining != nil {
		kb.Parts = j.Remaining
	}
	idempotent := s.view.Partitions[kb.Index].Batch.ProducerID >= 0
	hasValues := slices.ContainsFunc(got.Lacking, func(l records.Lacking) bool { return !l.Tombstone }) // without an id
	switch {
	case got.Batch == nil: // it can't be read
		return false
	case len(got.Lacking) == 0:
	case kb.Rule.RejectMissing && hasValues:
		return false
	case idempotent:
		if kb.Identity.Shared && hasEqualMarks(got) { // their synthetic ids depend on where their batch begins and ends
			return false
		}
	case p.Acks0:
		if got.Declared == 0 {
			return false
		}
	case hasValues && !p.Group.Backlog:
		return false
	}
	return s.checkOrder(kb.Index, kb) == keys.InOrder
}

// hasEqualMarks reports whether two records without an id are equal.
func hasEqualMarks(got *keyed.Reading) bool {
	met := make(map[uint64]bool, len(got.Lacking))
	for _, l := range got.Lacking {
		met[got.Records[l.Record].Mark] = true
	}
	return len(met) < len(got.Lacking)
}

// splitIfWithoutIDs splits batch i of a group if this step has not taken it, unless it can be stamped like a batch
// without a rule.
func splitIfWithoutIDs(p *step.Request, i int) {
	if p.Group == nil || p.Batches[i].Disposition != step.Untracked {
		return
	}
	if !p.Group.Backlog || !p.Group.Joined[i].NoIDs || p.Acks0 {
		p.Postpone(i, joinplan.Split)
	}
}

// postponeDependent postpones the batches of a group that can't be decided now, and returns the others. If one batch is split,
// it postpones all others, since a part of that batch may be the first to have one of their ids.
func postponeDependent(p *step.Request, all []*keyed.Batch) []*keyed.Batch {
	if p.Group == nil {
		return all
	}
	var then []joinplan.Action
	if slices.ContainsFunc(p.Group.Joined, func(j *step.Joined) bool { return j.Action == joinplan.Split }) {
		then = slices.Repeat([]joinplan.Action{joinplan.Postpone}, len(all))
	} else if len(all) > 1 {
		then = joinplan.Apart(len(all), func(n int, yield func(joinplan.Use)) {
			records := all[n].Records
			for part, request := range p.Group.Joined[all[n].Index].Requests {
				for _, r := range records[:all[n].Parts[part]] {
					if r.Key != (keys.Key{}) {
						yield(joinplan.Use{Key: r.Key[0], Content: r.Sum, Request: request})
					}
				}
				records = records[all[n].Parts[part]:]
			}
		})
	}
	stay := all[:0]
	for n, kb := range all {
		if then == nil || then[n] == joinplan.Respond {
			stay = append(stay, kb)
		} else {
			p.Postpone(kb.Index, then[n])
		}
	}
	return stay
}

// splitIfNeeded undoes the verdict on a joined batch and splits the batch, if its parts need separate verdicts. It
// reports whether it did.
func (s *Step) splitIfNeeded(p *step.Request, kb *keyed.Batch) bool {
	k, v := s.cfg.Keys, &kb.Verdict
	switch {
	case p.Group == nil:
		return false
	case v.Refusal != nil:
		s.store.Release(s.client.Ctx, kb)
	case len(kb.Parts) > 1 && kb.Missing == keys.LacksSlot && kb.MayReuseClientID(k):
	case len(kb.Parts) > 1 && v.Claim != nil && v.Claim == kb.NewClaim && v.LeavesStep(kb.BaseSequence):
		s.store.Refused(kb)
	default:
		return false
	}
	k.GiveUp(kb)
	p.Stamps[kb.Index].ReleaseSlot()
	p.Postpone(kb.Index, joinplan.Split)
	return true
}

// noteStored tells a group what became of each part of a stored batch. whole is the offset of the whole batch.
// written is the offset of the records that its last verdict has written.
func (s *Step) noteStored(p *step.Request, kb *keyed.Batch, whole, written int64) {
	if p.Group == nil {
		return
	}
	j := p.Group.Joined[kb.Index]
	j.Offsets = kb.Offsets(s.cfg.Keys, whole)
	j.Known, _ = knownParts(kb)
	if whole >= 0 || written < 0 || kb.Verdict.Claim != kb.NewClaim {
		return
	}
	// No table knows the offsets of records without an id, so they are computed here.
	first, write := 0, kb.Verdict.Write
	for n, count := range kb.Parts {
		rank, _ := slices.BinarySearch(write, first)
		first += int(count)
		last := rank + int(count) - 1
		if count > 0 && last < len(write) && write[last] == first-1 {
			j.Offsets[n] = written + int64(rank)
		}
	}
}

// knownParts reports for each part of a batch whether all its records are skipped. known is nil if no record is
// skipped. partly is the number of parts of which only some records are skipped.
func knownParts(kb *keyed.Batch) (known []bool, partly uint64) {
	if len(kb.Verdict.Write) == len(kb.Records) {
		return nil, 0
	}
	written := writtenOf(kb)
	for i, counted := range kb.Counted {
		written[i] = written[i] || counted
	}
	for _, n := range kb.Parts {
		some := slices.Contains(written[:n], true)
		if some && slices.Contains(written[:n], false) {
			partly++
		}
		known = append(known, !some)
		written = written[n:]
	}
	return known, partly
}
