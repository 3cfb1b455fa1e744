package idfilter

import (
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
)

// This file passes the batches that are stored without a slot to the report.

// Observe counts the stored batches whose rule only observes. r is the broker's response to p, which may be read into sent.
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
		if i < 0 || resp.ErrorCode != wire.None || resp.BaseOffset < 0 {
			continue
		}
		s.observe(&p.Batches[i], sent, i, resp.BaseOffset)
	}
}

// ObserveWritten is Observe for the batches of p that the writer has stored without a slot. It also counts those in
// which a rule has found no id. v is the view of p.
func (s *Step) ObserveWritten(p *step.Request, v *step.View) {
	if s.cfg.IDs == nil {
		return
	}
	for i := range p.Batches {
		if state := &p.Batches[i]; state.Disposition == step.Stamped && state.WrittenAt >= 0 {
			s.observe(state, v, i, state.WrittenAt)
		}
	}
}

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
