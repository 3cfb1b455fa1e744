package stamping

import (
	"time"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/report/notices"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/policies"
)

// On a compacted topic, Kafka's cleaner keeps an empty batch for each recent producer id, and some consumers can't read past
// those. So the batches of such a topic get marks instead (see writer/core/marks.go), and so do those of an excepted one.
//
// A mark protects a batch only if Oncegate can search the log, at whichever broker leads. Where it can't, a compacted topic
// gets producer ids, and an excepted one gets nothing (excepted.go). An enforced rule always needs producer ids.

// policyWait is how long a topic's first batches wait to learn whether it is compacted. After that, they get marks until the
// question has ended, since a producer id can't be taken back.
const policyWait = 2 * time.Second

// canSearch reports whether Oncegate can search the topic of a batch for marks.
func (s *Step) canSearch(part *wire.ProducePartition) bool {
	return !s.client.SASLPassthrough.Load() && s.client.Topics.IsReadable(s.client.Topics.Known(part.Topic, part.TopicID))
}

// chooseMarks sets NeedsMark for the batches of compacted topics that have a writer. It reports whether it has waited. It
// fails only if the connection has ended.
func (s *Step) chooseMarks(p *step.Request) (hasWaited bool, err error) {
	if s.cfg.Dialer.Emulates() { // the emulator marks all batches
		return false, nil
	}
	for i, w := range s.taken {
		b, part := &p.Batches[i], &s.view.Partitions[i]
		if w == nil || part.Batch.ProducerID >= 0 || b.IsExcepted {
			continue
		}
		topic := policies.Topic{Name: w.Name, ID: w.TopicID}
		isCompacted, open, isNew := s.cfg.Policies.Look(topic)
		if isNew && s.askPolicies(p, i) {
			isCompacted, open, _ = s.cfg.Policies.Look(topic)
		}
		if !isCompacted && open == nil {
			continue
		}
		mayMark := !b.HasRule && s.canSearch(part)
		for mayMark && open != nil && time.Since(open.Since) < policyWait {
			if err := s.conn.Wait(open.Done, time.After(policyWait-time.Since(open.Since))); s.client.Ctx.Err() != nil {
				return true, err
			}
			isCompacted, open, _ = s.cfg.Policies.Look(topic)
			hasWaited = true
		}
		b.NeedsMark = mayMark && (isCompacted || open != nil)
		if isCompacted && !mayMark {
			s.client.Notice(notices.Notice{Kind: notice.CompactedIsStamped, Topic: w.Name})
		}
	}
	return hasWaited, nil
}

// askPolicies asks about the topic of batch i, and those of the later batches, in one request. It reports whether it has.
func (s *Step) askPolicies(p *step.Request, i int) bool {
	if s.cfg.Cluster.LacksLogin() || !s.ask.IsConfirmed(s.taken[i].Topic) { // clients can name any number of topics that don't exist
		return false
	}
	var all []policies.Topic
	for ; i < len(s.taken); i++ {
		if w := s.taken[i]; w != nil && !p.Batches[i].IsExcepted && s.ask.IsConfirmed(w.Topic) {
			all = append(all, policies.Topic{Name: w.Name, ID: w.TopicID})
		}
	}
	s.cfg.Policies.Ask(s.cfg.Cluster, all)
	return true
}
