package produce

import (
	"fmt"
	"slices"

	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/stats"
)

// Settle reports the broker's answer for each batch to its step. It returns the frame for the
// client.
func (s *Pipeline) Settle(p *step.Request, answer []byte) ([]byte, error) {
	s.sent.Forget()
	r := &s.answered
	if err := r.Peek(p.Version, answer[frame.LengthPrefix:]); err != nil {
		return nil, &step.ProtocolError{Fault: fmt.Sprintf("the broker's Produce v%d answer can't be read: %v", p.Version, err)}
	}
	if r.NodeEndpoints { // before Oncegate's own answers add theirs
		var err error
		if answer, err = s.rewrite(p.Version, answer); err != nil {
			return nil, err
		}
		if err := r.Peek(p.Version, answer[frame.LengthPrefix:]); err != nil {
			return nil, &step.ProtocolError{Fault: fmt.Sprintf("the broker's Produce v%d answer can't be rewritten: %v", p.Version, err)}
		}
	}
	if p.Resent && p.HasClientSequences() && slices.ContainsFunc(r.Partitions, isRefusedForNow) {
		return nil, step.ErrCopyRefused
	}
	if s.keying.KeepReplaced(p, r, &s.sent) != nil {
		return nil, step.ErrCopyRefused
	}
	if !p.Resent {
		s.stamping.ForgetResent()
	}
	byNumber := isAbout(p, r) && s.index.note(p.Batches)
	if !byNumber {
		if err := s.sent.ReadOnce(p.Frame); err != nil {
			return nil, &step.ProtocolError{Fault: err.Error()}
		}
	}
	reworded := false
	for j := range r.Partitions {
		told := &r.Partitions[j]
		var i int
		if byNumber {
			i = s.index.find(p.Batches, told.Index)
		} else {
			i = s.sent.IndexOf(told, j)
		}
		if i < 0 || i >= len(p.Batches) {
			return nil, &step.ProtocolError{Fault: "the broker's answer names a partition that is not in the request"}
		}
		b := &p.Batches[i]
		code, offset := told.ErrorCode, told.BaseOffset
		sent := s.howSent(p, i, told)
		if err := s.settleBatch(p, i, told); err != nil {
			return nil, err
		}
		if code != wire.None && sent.stamped && produceerr.OfCode(code).Cause == produceerr.NotLeader {
			s.pids.LeaderMoved(sent.to, p.Version)
		}
		s.setFields(p, i, sent, told, answer)
		if b.HasLocalResponse {
			reworded, code, offset = true, b.Response.ErrorCode, b.Response.BaseOffset
		}
		s.countSettled(p, i, sent, told, code, offset)
		if code != wire.None {
			if p.Group == nil { // a group counts its parts itself
				s.cfg.Stats.Clients.Failed(s.client.Name(), code)
			}
		} else if p.Resent && b.Disposition != step.Untracked {
			s.cfg.Stats.Rescued.Add(1)
			s.client.NoteStopped(stats.SentAgain, told.Topic, told.TopicID, told.Index, offset)
		} else if b.Retry {
			s.cfg.Stats.Confirmed.Add(1)
			s.cfg.Stats.Clients.Retried(s.client.Name())
			how := stats.Answered
			if sent.stamped {
				how = stats.LeftOut
			}
			s.client.NoteStopped(how, told.Topic, told.TopicID, told.Index, offset)
		}
	}
	for i := range p.Batches {
		if f := p.Batches[i].Disposition; f == step.Tracked || f == step.Stamped || f == step.Keyed {
			return nil, &step.ProtocolError{Fault: "the broker's answer lacks a partition that is in the request"}
		}
	}
	s.keying.Observe(p, r)
	if !reworded && !p.IsSplit() {
		return forClient(p, answer)
	}
	if err := s.sent.ReadOnce(p.Frame); err != nil {
		return nil, &step.ProtocolError{Fault: err.Error()}
	}
	merged := s.sent.AppendMerged(make([]byte, frame.LengthPrefix, len(answer)+64*len(p.Batches)), r, answer[frame.LengthPrefix:], func(i int) (wire.PartitionResponse, bool) {
		return p.Batches[i].Response, p.Batches[i].HasLocalResponse
	})
	frame.SetLength(merged)
	return forClient(p, merged)
}

// isRefusedForNow reports whether an answer means "not stored, try again" to a client.
func isRefusedForNow(told wire.ProduceResponsePartition) bool {
	return produceerr.OfCode(told.ErrorCode).LooksRefusedForNow()
}

// settleBatch tells the step of batch i the broker's answer.
func (s *Pipeline) settleBatch(p *step.Request, i int, told *wire.ProduceResponsePartition) error {
	switch p.Batches[i].Disposition {
	case step.Stamped:
		return s.stamping.Settle(p, i, told)
	case step.Keyed:
		m := s.keying.Settle(p, i, told)
		s.stamping.SettleKeyed(p, i, m)
	case step.Tracked:
		defer s.pids.NoteResponse() // a batch that gets a new rule waits for it
		return s.tracking.Settle(p, i, told)
	}
	return nil
}

// Lost tells the steps that the batches of p without an answer will get none.
func (s *Pipeline) Lost(p *step.Request) {
	s.conn.Lock()
	defer s.conn.Unlock()
	for i := range p.Batches {
		b := &p.Batches[i]
		switch b.Disposition {
		case step.Tracked:
			s.tracking.Lost(b)
		case step.Stamped:
			s.stamping.Lost(&p.Stamps[i])
		case step.Keyed:
			s.keying.Lost(&p.Stamps[i])
		default:
			continue
		}
		b.Disposition = step.Settled
	}
}

// GiveUp returns an answer with a retriable error for a request that the broker will not answer. Nobody
// knows whether its batches are stored.
//
// An idempotent client could take any error for "not stored", and use the sequences for other records.
// So GiveUp returns nil for its request. It only sees its connection end, as without Oncegate.
func (s *Pipeline) GiveUp(p *step.Request, code int16) []byte {
	if s.sent.Read(p.Frame) != nil || p.HasClientSequences() {
		return nil
	}
	s.Lost(p)
	answer := s.sent.AppendResponse(make([]byte, frame.LengthPrefix, 256), func(i int) wire.PartitionResponse {
		if p.Batches[i].HasLocalResponse {
			return p.Batches[i].Response
		}
		if p.Group == nil {
			s.cfg.Stats.Clients.Failed(s.client.Name(), code)
		}
		return step.Failure(code)
	})
	frame.SetLength(answer)
	s.stamping.Fail(p)
	answer, _ = forClient(p, answer)
	return answer
}

// LeaderMoved reports whether another broker now leads a partition that this session waits
// for. The client then has to go there. It sends its retry to the listener
// of that broker, which knows whether it has the batch. If Oncegate can't tell who leads, the
// client has to find out itself.
func (s *Pipeline) LeaderMoved() bool {
	s.cfg.Cluster.Refresh()
	if s.client.Endpoint.Node < 0 {
		return false
	}
	s.conn.Lock()
	defer s.conn.Unlock()
	leads := false
	for i := 0; s.conn.Queued(i) != nil; i++ {
		p := s.conn.Queued(i)
		if !p.IsForwarded() || s.sent.Read(p.Frame) != nil {
			continue
		}
		for j := range s.sent.Partitions {
			part := &s.sent.Partitions[j]
			leader, ok := s.cfg.Cluster.Leader(s.client.Topics.Name(part.Topic, part.TopicID), part.Index)
			if ok && leader != s.client.Endpoint.Node {
				return true
			}
			leads = leads || ok
		}
	}
	return !leads
}
