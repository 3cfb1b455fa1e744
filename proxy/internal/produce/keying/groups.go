package keying

import (
	"cmp"
	"slices"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/grouping"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/keyed"
)

// A request may stand for several of the client's; see package together. Its batches are decided like any
// other, unless that could differ from what their parts would get.

// Groups is the part of a step that deals with such requests.
type Groups struct{ step *Step }

// Groups returns that part.
func (s *Step) Groups() Groups { return Groups{s} }

// MayJoin reports whether a batch may be a part of a group, as far as its header tells, and whether its
// topic has an enforced rule.
func (g Groups) MayJoin(part *wire.ProducePartition) (may, hasRule bool) {
	const codec = 7
	hasRule = g.step.keyRule(part.Topic, part.TopicID).Enforced()
	return hasRule && part.Problem == wire.BatchOK && part.Batch.Attributes&^codec == 0 && !g.step.login.KeepsApart(part), hasRule
}

// AwaitTurn waits until the earlier batches of an idempotent producer are answered, as Decide would for the
// current request. It reports whether there were any.
func (g Groups) AwaitTurn() (waited bool, err error) {
	s := g.step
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

// admits reports whether a batch of a group can be decided as one. It must be safe to decide on its parts
// again. So each record needs an id, and no tombstone may change its key. With acks=0 that is not needed: no
// client retries, and the parts are decided again only if nothing of them is stored.
func (g Groups) admits(p *step.Request, kb *keyed.Batch, got *keyed.Reading) bool {
	kb.Parts = p.Group.Joined[kb.Index].Counts
	if got.Declared == 0 || len(got.Lacking) > 0 && (!p.WithoutAcks || kb.Rule.RejectMissing) {
		return false
	}
	kb.ReadRows(g.step.cfg.Keys, &got.Keyed, got.Batch)
	return (p.WithoutAcks || !kb.MeetsTombstone(g.step.cfg.Keys)) && g.step.checkOrder(kb.Index, kb) == keys.InOrder
}

// apart puts off the batches of a group that can't be decided now, and returns the others. These are all of
// them if one is left for its parts: it may have a key first.
func (g Groups) apart(p *step.Request, all []*keyed.Batch) []*keyed.Batch {
	if p.Group == nil {
		return all
	}
	untaken := 0
	for i := range p.Batches {
		if p.Batches[i].Fate == step.Untracked {
			untaken++
		}
	}
	var then []grouping.Then
	if untaken > len(all) {
		then = slices.Repeat([]grouping.Then{grouping.Later}, len(all))
	} else if len(all) > 1 {
		then = grouping.Apart(len(all), func(n int, yield func(grouping.Use)) {
			records := all[n].Records
			for part, request := range p.Group.Joined[all[n].Index].Requests {
				for _, r := range records[:all[n].Parts[part]] {
					if r.Key != (keys.Key{}) {
						yield(grouping.Use{Key: r.Key[0], Content: r.Sum, Request: request})
					}
				}
				records = records[all[n].Parts[part]:]
			}
		})
	}
	stay := all[:0]
	for n, kb := range all {
		if then == nil || then[n] == grouping.Answer {
			stay = append(stay, kb)
		} else {
			p.PutOff(kb.Index, then[n])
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
		k.Release(g.step.client.Ctx, kb)
	case len(kb.Parts) > 1 && kb.Lacks == keys.LacksSlot && kb.MayLend(k):
	case len(kb.Parts) > 1 && v.Claim != nil && v.Claim == kb.Made && v.LeavesStep(kb.First):
		k.Refused(kb)
	default:
		return false
	}
	p.Stamps[kb.Index].Leave()
	p.PutOff(kb.Index, grouping.Smaller)
	return true
}

// noteStored tells a group what became of each part of a stored batch, whose own offset is whole.
func (g Groups) noteStored(p *step.Request, kb *keyed.Batch, whole int64) {
	if p.Group != nil {
		j := p.Group.Joined[kb.Index]
		j.Offsets = kb.Offsets(g.step.cfg.Keys, whole)
		j.Known, _ = knownParts(kb)
	}
}

// StoreUnheard is Step.StoreUnheard for a group. A batch that would be forwarded or refused is put off instead.
// But if it is given up when some of it is stored, the rest is forwarded: its parts would not know that.
func (g Groups) StoreUnheard(request []byte, group *step.Group) (rest []byte, err error) {
	r, err := g.step.attemptUnheard(request, group)
	if err != nil {
		return nil, err
	}
	for i := range r.all {
		u, j := &r.all[i], group.Joined[i]
		j.Forwarded = j.Then == grouping.Answer && u.next == stepGiveUp && u.stored != nil
		if j.Forwarded || j.Then == grouping.Answer && u.next == stepNone {
			continue
		}
		j.Then, u.next = cmp.Or(j.Then, grouping.Smaller), stepNone
	}
	return r.rest(g.step)
}

// skip is skipKeys for batch i. A part of a group is counted when it goes alone.
func (g Groups) skip(p *step.Request, i int, why notices.Notice) {
	if p.Group == nil {
		g.step.skipKeys(&g.step.view.Partitions[i], why)
	}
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
