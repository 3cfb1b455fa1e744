package produce

import (
	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/report/notices"
	"github.com/oncegate/oncegate/proxy/report/roster"
	"github.com/oncegate/oncegate/proxy/step"
)

// Produce v0 to v2 carries message sets, which have no field for a producer id. No step handles them, and they
// go to the broker unprotected. Kafka before 4.0 accepts them. Later versions still advertise them, but close
// the connection. Only the broker knows which it does, so Oncegate leaves the refusal to the broker.
//
// Oncegate does not read the ids in a message set. So a rule with a reject option refuses them all.

// IsOld reports whether the request has version 0 to 2.
func (s *Pipeline) IsOld() bool { return s.view.Header.Version < wire.MinProduce }

// decideOld does the work of Decide for a request of version 0 to 2.
func (s *Pipeline) decideOld(p *step.Request) {
	for i := range p.Batches {
		if !s.admitOld(i) {
			p.Batches[i].RespondLocally(step.Failure(wire.InvalidRecord))
		}
	}
	s.dispatch(p)
}

// PassOld handles a request of version 0 to 2 with acks=0. It returns what has to be forwarded, or nil.
func (s *Pipeline) PassOld(request []byte) []byte {
	admitted := make([]bool, len(s.view.Partitions))
	count := 0
	for i := range admitted {
		admitted[i] = s.admitOld(i)
		if admitted[i] {
			count++
		}
	}
	s.cfg.Stats.Refused.Add(uint64(len(admitted) - count))
	if count == 0 {
		return nil
	}
	s.cfg.Stats.Unprotected.Add(uint64(count))
	s.notePassing(roster.OldProtocol)
	if count == len(admitted) {
		return request
	}
	rest := s.view.AppendSplit(make([]byte, frame.LengthPrefix), s.view.Body(), func(i int) bool { return admitted[i] })
	frame.SetLength(rest)
	return rest
}

// admitOld reports whether the messages for partition i may be forwarded. If so, the caller must forward them.
func (s *Pipeline) admitOld(i int) bool {
	if s.cfg.IDs != nil {
		topic := s.view.Partitions[i].Topic
		rule := s.cfg.IDs.Rules().OfName(topic)
		if rule.Enforced() && (rule.RejectConflicts || rule.RejectMissing) {
			s.noticeTopic(notice.OldProtocolRejected, topic)
			return false
		}
		if rule != nil {
			s.noticeTopic(notice.OldProtocolWithoutRule, topic)
		}
	}
	s.stamping.ReplaceValues(i)
	return true
}

func (s *Pipeline) noticeTopic(kind *notice.Kind, topic []byte) {
	s.client.NoticeOnce(notices.Notice{Kind: kind, Topic: string(topic)})
}
