package produce

import (
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/report/roster"
	"github.com/oncegate/oncegate/proxy/step"
)

// A client with acks=0 is only a client that is not told. The writer takes its batches under a rule, and with
// RAISE_ACKS=always all that it can. The others are forwarded as they are.

// Pass reports whether the writer takes no batch of a request with acks=0 and the given size, and then counts it. The
// caller must forward it. Otherwise the caller must treat it like any other request, and set Request.Acks0.
func (s *Pipeline) Pass(size int) bool {
	forIDs, _ := s.idfilter.Memory()
	isTooLarge := forIDs > 0 && int64(size)+int64(len(s.view.Partitions))*partitionBytes+forIDs > s.cfg.MemoryBudget
	if !isTooLarge && (forIDs > 0 || s.wouldStampAny()) {
		return false
	}
	_ = s.stamping.AwaitResent() // if the connection has ended, the request is not written either
	s.cfg.Stats.Unprotected.Add(uint64(len(s.view.Partitions)))
	var how roster.How
	for i := range s.view.Partitions {
		part := &s.view.Partitions[i]
		if s.stamping.IsExcepted(part, true) {
			s.noteExcepted(i)
		} else {
			how = roster.NotAnswered
		}
		s.stamping.ReplaceValues(i)
		s.idfilter.NoticeForwarded(part, isTooLarge)
	}
	s.notePassing(how)
	return true
}

func (s *Pipeline) wouldStampAny() bool {
	for i := 0; s.cfg.RaiseAcks0 && i < len(s.view.Partitions); i++ {
		if s.stamping.WouldStamp(&s.view.Partitions[i]) {
			return true
		}
	}
	return false
}

// finishAcks0 is called when a request with acks=0 is decided on. It handles the batches that the writer has not taken.
func (s *Pipeline) finishAcks0(p *step.Request) {
	for i := range p.Batches {
		part := &s.view.Partitions[i]
		switch b := &p.Batches[i]; {
		case b.Disposition == step.Untracked:
			s.stamping.ReplaceValues(i)
			s.idfilter.NoticeForwarded(part, false)
		case b.Disposition == step.Local && b.Response.ErrorCode != wire.None:
			s.refuseAcks0(s.client.Topics.Name(part.Topic, part.TopicID))
		}
	}
}

// refuseAcks0 is called if a batch with acks=0 is not stored. A broker closes the connection then, so that the client asks
// for metadata. The requests that have arrived are handled first.
func (s *Pipeline) refuseAcks0(topic string) {
	s.client.NoticeAcks0Loss(topic)
	s.conn.StopReading()
}
