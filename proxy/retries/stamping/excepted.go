package stamping

import (
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// The user can except topics from producer ids. Their batches get marks where that is possible; see marks.go. Elsewhere they are
// forwarded as they are, and Oncegate never sends them again.
//
// Two things still get producer ids there: an enforced rule, which needs slots, and the batches that an earlier process has
// left in flight with one.

// excepts reports whether a batch's topic is known to be excepted.
func (s *Step) excepts(part *wire.ProducePartition) bool {
	if s.cfg.Except == "" {
		return false
	}
	name := s.nameOf(part)
	return name != "" && s.cfg.Except.Has(name)
}

// nameOf returns the name of a batch's topic, or "" if only its id is known. It allocates nothing for a known topic.
func (s *Step) nameOf(part *wire.ProducePartition) string {
	return s.client.Topics.Describe(part.Topic, part.TopicID).Name
}

// IsExcepted reports whether only its topic keeps a batch from getting a stamp. It does not ask the brokers.
func (s *Step) IsExcepted(part *wire.ProducePartition, isAcks0 bool) bool {
	return s.mayExcept(part, isAcks0) && s.excepts(part)
}

func (s *Step) mayExcept(part *wire.ProducePartition, isAcks0 bool) bool {
	return s.cfg.Except != "" && (!isAcks0 || s.cfg.RaiseAcks0) && s.canStamp(part)
}

// FindExcepted finds the excepted batches of p, after its topics were confirmed. If the broker has not named a topic, it
// may be an excepted one. Its batch gets no stamp either, and the broker will almost surely refuse it.
func (s *Step) FindExcepted(p *step.Request) {
	for i := range p.Batches {
		b, part := &p.Batches[i], &s.view.Partitions[i]
		b.IsExcepted = s.mayExcept(part, p.Acks0) && (s.nameOf(part) == "" || s.excepts(part))
		b.NeedsMark = b.IsExcepted && s.canSearch(part)
	}
}

// PassExcepted runs after Take. It keeps the excepted batches without marks from overtaking their client's older ones, and
// from being stored behind its newer ones. The error is ErrOvertaken, or the connection has ended.
func (s *Step) PassExcepted(p *step.Request) error {
	for i := range p.Batches {
		if b := &p.Batches[i]; !b.IsExcepted || b.Disposition != step.Untracked {
			continue
		}
		part := &s.view.Partitions[i]
		to := topics.Partition{Topic: s.client.Topics.Known(part.Topic, part.TopicID), Index: part.Index}
		// An earlier process may have had no exception, and its batches may still be on their way; see Recover.
		if err := s.awaitOpenCopies(stamp.Place{Client: s.client.Digest(), Topic: to.Topic, Partition: to.Index}); err != nil {
			return err
		}
		s.ReplaceValues(i)
		if !p.Acks0 && s.isOvertakenIn(to) {
			return ErrOvertaken
		}
	}
	return nil
}

// isOvertakenIn is checkNotOvertaken for an excepted partition. A batch can wait for long behind the writer's, and its
// client may send newer values over another connection meanwhile. Without a writer, Oncegate has held nothing back.
func (s *Step) isOvertakenIn(to topics.Partition) bool {
	if !s.identity.Plain() || to.Topic == 0 {
		return false
	}
	isNewest, _ := s.identity.Begin(s.client.Link, to, s.cfg.Clients.Has)
	if isNewest || !s.set.IsUsed() {
		return false
	}
	s.conn.CheckForDisconnect(s.cfg.Clock.Now(), false)
	return s.client.Disconnected.Load()
}
