package idfilter

import (
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
)

// This file counts the batches that are stored without a slot, for the operator's report. Either their rule only observes, which
// means that it counts repeats and skips none. Or their rule has found no id in them.

// Observe counts the repeats in a forwarded request p, for the rules that only observe. r is the broker's response: only the
// batches that it shows as stored count. sent holds the parsed p; Observe fills it if no earlier step has.
func (s *Step) Observe(p *step.Request, r *wire.ProduceResponse, sent *step.View) {
	table := s.cfg.IDs
	if table == nil || p.Version < wire.MinProduce || !table.Rules().Observes() {
		return
	}
	if err := sent.ReadOnce(p.Frame); err != nil {
		return
	}
	for j := range r.Partitions {
		resp := &r.Partitions[j]
		i := sent.IndexOf(resp, j)
		isInRequest, isStoredAtOffset := i >= 0, resp.ErrorCode == wire.None && resp.BaseOffset >= 0
		if !isInRequest || !isStoredAtOffset {
			continue
		}
		s.observe(&p.Batches[i], sent, i, resp.BaseOffset)
	}
}

// ObserveWritten is Observe for a request that the writer has stored, just before it is answered. v is the parsed request p.
func (s *Step) ObserveWritten(p *step.Request, v *step.View) {
	if s.cfg.IDs == nil {
		return
	}
	for i := range p.Batches {
		state := &p.Batches[i]
		isStoredWithoutJob := state.Disposition == step.Stamped && state.WrittenAt >= 0 // a job's batch has no WrittenAt here
		if isStoredWithoutJob {
			s.observe(state, v, i, state.WrittenAt)
		}
	}
}

// observe counts batch i of v, which is stored at offset, if it has no ids or its rule only observes. The numbers show the
// operator which records a rule can't protect, and which it would skip if it were enforced.
func (s *Step) observe(b *step.Batch, v *step.View, i int, offset int64) {
	part := &v.Partitions[i]
	switch rule := s.rules.topicRule(part.Topic, part.TopicID); {
	case rule == nil:
	case b.LacksIDs:
		s.report.CountWithoutIDs(part, rule, offset)
	case rule.Observe:
		s.report.CountObserved(part, v.RecordsOf(i), rule, offset)
	}
}
