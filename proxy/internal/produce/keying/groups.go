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

// JoinConditions reports whether a batch has an enforced rule. keptApart reports whether the batch can't be joined with
// others, because the user may not read its topic.
func (s *Step) JoinConditions(part *wire.ProducePartition) (enforced, keptApart bool) {
	if s.cfg.Keys == nil || s.rules.chooseRule(part, s.rules.topicRule(part.Topic, part.TopicID)).rule == nil {
		return false, false
	}
	return true, s.login.KeepsApart(part)
}

// AwaitEarlierBatches waits until no batch with ids is in flight in the request's partitions. Unless all is set, it waits
// only where Decide may have to: for the batches of the same idempotent producer, and for those with new values for
// deleted record keys. It reports whether there were any.
func (s *Step) AwaitEarlierBatches(all bool) (waited bool, err error) {
	if s.cfg.Keys == nil {
		return false, nil
	}
	if s.hasInFlight((*keyed.Batch).HasValuesAfterTombstone) {
		waited = true
		err = s.awaitKeyed((*keyed.Batch).HasValuesAfterTombstone)
	}
	for i := 0; i < len(s.view.Partitions) && err == nil; i++ {
		part := &s.view.Partitions[i]
		if !all && part.Batch.ProducerID < 0 {
			continue
		}
		by := keys.Producer{Topic: s.client.Topics.Known(part.Topic, part.TopicID), Partition: part.Index, ID: part.Batch.ProducerID}
		same := func(other *keyed.Batch) bool { return other.Producer == by }
		if s.hasInFlight(same) {
			waited = true
			err = s.awaitKeyed(same)
		}
	}
	return waited, err
}

// prepareJoined sets the Parts of a joined batch, and finds out whether it can be decided as a whole. If nothing
// else prevents that, it records the batch's sequence numbers, which must be in order.
func (s *Step) prepareJoined(p *step.Request, kb *keyed.Batch, got *keyed.Reading) (asWhole bool) {
	j := p.Group.Joined[kb.Index]
	kb.Parts = j.Counts
	if j.Remaining != nil {
		kb.Parts = j.Remaining
	}
	idempotent := s.view.Partitions[kb.Index].Batch.ProducerID >= 0
	hasValueWithoutID := slices.ContainsFunc(got.Lacking, func(l records.Lacking) bool { return !l.Tombstone })
	switch {
	case got.Batch == nil: // the batch can't be read
		return false
	case len(got.Lacking) == 0:
	case kb.Rule.RejectMissing && hasValueWithoutID:
		return false
	case idempotent:
		if kb.Identity.Shared && hasEqualMarks(got) { // the synthetic ids of equal records depend on where their batch begins and ends
			return false
		}
	case p.Acks0:
		if got.Declared == 0 {
			return false
		}
	case hasValueWithoutID && !p.Group.Backlog:
		if !kb.WouldHaveDeletedRecordKey(s.cfg.Keys, got) { // otherwise the parts would wait for each other; see awaitOrder
			return false
		}
	}
	return s.recordOrder(kb.Index, kb) == keys.InOrder
}

// hasEqualMarks reports whether two records without an id are equal.
func hasEqualMarks(got *keyed.Reading) bool {
	seen := make(map[uint64]bool, len(got.Lacking))
	for _, l := range got.Lacking {
		seen[got.Records[l.Record].Mark] = true
	}
	return len(seen) < len(got.Lacking)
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
func postponeDependent(p *step.Request, batches []*keyed.Batch) []*keyed.Batch {
	if p.Group == nil {
		return batches
	}
	var actions []joinplan.Action
	if slices.ContainsFunc(p.Group.Joined, func(j *step.Joined) bool { return j.Action == joinplan.Split }) {
		actions = slices.Repeat([]joinplan.Action{joinplan.Postpone}, len(batches))
	} else if len(batches) > 1 {
		actions = joinplan.Apart(len(batches), func(n int, yield func(joinplan.Use)) {
			records := batches[n].Records
			for part, request := range p.Group.Joined[batches[n].Index].Requests {
				for _, r := range records[:batches[n].Parts[part]] {
					if r.Key != (keys.Key{}) {
						yield(joinplan.Use{Key: r.Key[0], Content: r.Sum, Request: request})
					}
				}
				records = records[batches[n].Parts[part]:]
			}
		})
	}
	remaining := batches[:0]
	for n, kb := range batches {
		if actions == nil || actions[n] == joinplan.Respond {
			remaining = append(remaining, kb)
		} else {
			p.Postpone(kb.Index, actions[n])
		}
	}
	return remaining
}

// splitIfNeeded undoes the verdict on a joined batch and splits the batch, if its parts need separate verdicts. It
// reports whether it did.
func (s *Step) splitIfNeeded(p *step.Request, kb *keyed.Batch) bool {
	k, v := s.cfg.Keys, &kb.Verdict
	switch {
	case p.Group == nil:
		return false
	case v.Refusal != nil:
		// Only the parts that have a conflict must be rejected.
		s.store.Release(s.client.Ctx, kb)
	case len(kb.Parts) > 1 && kb.Missing == keys.LacksSlot && kb.MayReuseProducerID(k):
		// The broker may have the first part under the client's producer id already.
	case len(kb.Parts) > 1 && v.Claim != nil && v.Claim == kb.NewClaim && v.LeavesStep(kb.BaseSequence):
		// The stored sequence numbers would no longer match the client's.
		s.store.Refused(kb)
	default:
		return false
	}
	k.GiveUp(kb)
	p.Stamps[kb.Index].ReleaseSlot()
	p.Postpone(kb.Index, joinplan.Split)
	return true
}

// setPartOutcomes tells a group the outcome of each part of a stored batch. baseOffset is the offset of the whole batch.
// writtenAt is the offset of the records that the last turn has written.
func (s *Step) setPartOutcomes(p *step.Request, kb *keyed.Batch, baseOffset, writtenAt int64) {
	if p.Group == nil {
		return
	}
	j := p.Group.Joined[kb.Index]
	j.Offsets = kb.Offsets(s.cfg.Keys, baseOffset)
	j.Known, _ = knownParts(kb)
	if baseOffset >= 0 || writtenAt < 0 || kb.Verdict.Claim != kb.NewClaim {
		return
	}
	// If all records have ids, another batch may have filled the slot with them in another order.
	if len(kb.Verdict.Write) == len(kb.NewClaim.Records()) {
		return
	}
	// No table knows the offsets of records without an id, so they are computed here.
	first, write := 0, kb.Verdict.Write
	for n, count := range kb.Parts {
		rank, _ := slices.BinarySearch(write, first)
		first += int(count)
		last := rank + int(count) - 1
		if count > 0 && last < len(write) && write[last] == first-1 {
			j.Offsets[n] = writtenAt + int64(rank)
		}
	}
}

// knownParts reports for each part of a batch whether all its records are skipped. known is nil if no record is
// skipped. partly is the number of parts of which only some records are skipped.
func knownParts(kb *keyed.Batch) (known []bool, partly uint64) {
	if len(kb.Verdict.Write) == len(kb.Records) {
		return nil, 0
	}
	written := writtenRecords(kb)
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
