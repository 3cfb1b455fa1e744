package keying

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/joinplan"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// A request may stand for several of the client's; see package coalesce. Its batches are decided like any
// other, unless that could differ from what their parts would get.

// Groups is the part of a step that deals with such requests.
type Groups struct{ step *Step }

// Groups returns that part.
func (s *Step) Groups() Groups { return Groups{s} }

// Rule reports whether a batch's topic has an enforced rule, and whether the batch can't be joined for want of a right.
func (g Groups) Rule(part *wire.ProducePartition) (enforced, keptApart bool) {
	if g.step.cfg.Keys == nil || g.step.chooseRule(part, g.step.keyRule(part.Topic, part.TopicID)).rule == nil {
		return false, false
	}
	return true, g.step.login.KeepsApart(part)
}

// HasValuesAfterTombstone reports whether the last request with ids had new values for deleted record keys. The next one
// may have to wait for its answer; see inOrder.
func (g Groups) EndsTombstones() bool { return g.step.endsTombstones }

// AwaitTurn waits for the earlier batches that Decide may have to wait for: those of the same idempotent producer,
// and those that end tombstones. It reports whether there were any.
func (g Groups) AwaitTurn() (waited bool, err error) {
	s := g.step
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
		if part := &s.view.Partitions[i]; part.Batch.ProducerID >= 0 {
			by := keys.Producer{Topic: s.client.Topics.Known(part.Topic, part.TopicID), Partition: part.Index, ID: part.Batch.ProducerID}
			same := func(other *keyed.Batch) bool { return other.Producer == by }
			if s.hasInFlight(same) {
				if waited, err = true, s.awaitKeyed(same); err != nil {
					break
				}
			}
		}
	}
	return waited, err
}

// admits reports whether a batch of a group can be decided as one.
func (g Groups) admits(p *step.Request, kb *keyed.Batch, got *keyed.Reading) bool {
	j := p.Group.Joined[kb.Index]
	kb.Parts = j.Counts
	if j.Remaining != nil {
		kb.Parts = j.Remaining
	}
	idempotent := g.step.view.Partitions[kb.Index].Batch.ProducerID >= 0
	hasValues := slices.ContainsFunc(got.Lacking, func(l records.Lacking) bool { return !l.Tombstone }) // without an id
	switch {
	case got.Batch == nil: // it can't be read
		return false
	case len(got.Lacking) == 0:
	case kb.Rule.RejectMissing && hasValues:
		return false
	case idempotent:
		if kb.Identity.Shared && hasEqualMarks(got) { // their keys depend on the bounds of their batch
			return false
		}
	case p.Acks0:
		if got.Declared == 0 {
			return false
		}
	case hasValues && !p.Group.Backlog:
		return false
	}
	return g.step.checkOrder(kb.Index, kb) == keys.InOrder
}

// hasEqualMarks reports whether two records without an id are equal.
func hasEqualMarks(got *keyed.Reading) bool {
	met := make(map[uint64]bool, len(got.Lacking))
	for _, l := range got.Lacking {
		met[got.Records[l.Record].Mark] = true
	}
	return len(met) < len(got.Lacking)
}

// putOffUntaken takes batch i out of a group if it has got no keys, unless it can be stamped like a batch without a rule.
func (g Groups) putOffUntaken(p *step.Request, i int) {
	if p.Group == nil || p.Batches[i].Disposition != step.Untracked {
		return
	}
	if !p.Group.Backlog || !p.Group.Joined[i].NoIDs || p.Acks0 {
		p.Postpone(i, joinplan.Split)
	}
}

// apart puts off the batches of a group that can't be decided now, and returns the others. These are all of
// them if one is left for its parts: it may have a key first.
func (g Groups) apart(p *step.Request, all []*keyed.Batch) []*keyed.Batch {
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

// takesBack undoes the verdict on a joined batch if only its parts can have one, and reports whether it did.
func (g Groups) takesBack(p *step.Request, kb *keyed.Batch) bool {
	k, v := g.step.cfg.Keys, &kb.Verdict
	switch {
	case p.Group == nil:
		return false
	case v.Refusal != nil:
		g.step.store.Release(g.step.client.Ctx, kb)
	case len(kb.Parts) > 1 && kb.Missing == keys.LacksSlot && kb.MayReuseClientID(k):
	case len(kb.Parts) > 1 && v.Claim != nil && v.Claim == kb.NewClaim && v.LeavesStep(kb.BaseSequence):
		g.step.store.Refused(kb)
	default:
		return false
	}
	k.GiveUp(kb)
	p.Stamps[kb.Index].ReleaseSlot()
	p.Postpone(kb.Index, joinplan.Split)
	return true
}

// noteStored tells a group what became of each part of a stored batch, whose own offset is whole. The records of
// its last verdict lie from written on.
func (g Groups) noteStored(p *step.Request, kb *keyed.Batch, whole, written int64) {
	if p.Group == nil {
		return
	}
	j := p.Group.Joined[kb.Index]
	j.Offsets = kb.Offsets(g.step.cfg.Keys, whole)
	j.Known, _ = knownParts(kb)
	if whole >= 0 || written < 0 || kb.Verdict.Claim != kb.NewClaim {
		return
	}
	// No table knows where records without a key lie.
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

// skip is skipKeys for batch i.
func (g Groups) skip(p *step.Request, i int, why notices.Notice) {
	part := &g.step.view.Partitions[i]
	g.countKeyless(p, i, int(part.Batch.RecordCount))
	g.step.noticeRule(part, why)
}

// countKeyless counts n records of batch i as stored without a look at an id. A group counts them later, since its
// parts may be decided again.
func (g Groups) countKeyless(p *step.Request, i, n int) {
	if p.Group == nil {
		g.step.cfg.Stats.Keyless.Add(uint64(max(0, n)))
		return
	}
	j := p.Group.Joined[i]
	j.Keyless, j.NoIDs = n, n == int(g.step.view.Partitions[i].Batch.RecordCount)
}

// knownParts reports for each part of a batch whether none of its records is written; nil if all are. It also
// returns the number of the parts of which only some records are.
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
		known, written = append(known, !some), written[n:]
	}
	return known, partly
}
