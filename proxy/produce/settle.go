package produce

import (
	"fmt"
	"slices"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/stats"
	"github.com/oncegate/oncegate/proxy/step"
)

// Settle reports the broker's response for each batch to its step. It returns the frame for the
// client. If the writer has a batch of p, the response is made by the last to answer; see written.go.
func (s *Pipeline) Settle(p *step.Request, response []byte) ([]byte, error) {
	s.sent.Forget()
	r := &s.response
	if err := r.Peek(p.Version, response[frame.LengthPrefix:]); err != nil {
		return nil, &step.ProtocolError{Fault: fmt.Sprintf("the broker's Produce v%d answer can't be read: %v", p.Version, err)}
	}
	if r.NodeEndpoints { // before the local responses add their addresses
		var err error
		response, err = s.rewrite(p.Version, response)
		if err != nil {
			return nil, err
		}
		if err := r.Peek(p.Version, response[frame.LengthPrefix:]); err != nil {
			return nil, &step.ProtocolError{Fault: fmt.Sprintf("the broker's Produce v%d answer can't be rewritten: %v", p.Version, err)}
		}
	}
	if p.Resent && p.HasClientSequences() && slices.ContainsFunc(r.Partitions, isRefusedForNow) {
		return nil, step.ErrClientMustResend
	}
	if s.client.Disconnected.Load() {
		s.countAbandoned(p, slices.ContainsFunc(r.Partitions, func(resp wire.ProduceResponsePartition) bool { return resp.ErrorCode == wire.None }))
	}
	byNumber := false // the batches can be found by their partition numbers alone
	if sameSingleTopic(p, r) {
		byNumber = s.index.note(p.Batches)
	}
	if !byNumber {
		if err := s.sent.ReadOnce(p.Frame); err != nil {
			return nil, &step.ProtocolError{Fault: err.Error()}
		}
	}
	replaced := false
	for j := range r.Partitions {
		resp := &r.Partitions[j]
		var i int
		if byNumber {
			i = s.index.find(p.Batches, resp.Index)
		} else {
			i = s.sent.IndexOf(resp, j)
		}
		if i < 0 || i >= len(p.Batches) || p.Batches[i].Disposition == step.Stamped {
			return nil, &step.ProtocolError{Fault: "the broker's answer names a partition that is not in the request"}
		}
		b := &p.Batches[i]
		code, offset := resp.ErrorCode, resp.BaseOffset
		sent := howSent(p, b)
		if b.Disposition == step.Tracked {
			if err := s.tracking.Settle(p, i, resp); err != nil {
				return nil, err
			}
		}
		s.setFields(p, b, sent, resp, response)
		if b.HasLocalResponse {
			replaced, code, offset = true, b.Response.ErrorCode, b.Response.BaseOffset
		}
		s.countSettled(p, i, sent, resp, code, offset)
		if code != wire.None {
			s.cfg.Stats.Clients.Failed(s.client.Name(), code)
		} else if p.Resent && b.Disposition != step.Untracked {
			s.cfg.Stats.Rescued.Add(1)
			s.client.NoteStopped(stats.SentAgain, resp.Topic, resp.TopicID, resp.Index, offset)
		} else if b.Retry {
			s.cfg.Stats.Confirmed.Add(1)
			s.cfg.Stats.Clients.Retried(s.client.Name())
			s.client.NoteStopped(stats.Answered, resp.Topic, resp.TopicID, resp.Index, offset)
		}
	}
	for i := range p.Batches {
		if p.Batches[i].Disposition == step.Tracked {
			return nil, &step.ProtocolError{Fault: "the broker's answer lacks a partition that is in the request"}
		}
	}
	s.idfilter.Observe(p, r, &s.sent)
	if p.HasStamped() {
		return nil, s.keepResponses(p, r, response)
	}
	if !replaced && !p.IsSplit() {
		return response, nil
	}
	if err := s.sent.ReadOnce(p.Frame); err != nil {
		return nil, &step.ProtocolError{Fault: err.Error()}
	}
	merged := s.sent.AppendMerged(make([]byte, frame.LengthPrefix, len(response)+64*len(p.Batches)), r, response[frame.LengthPrefix:], func(i int) (wire.PartitionResponse, bool) {
		return s.forLibrary(&p.Batches[i]), p.Batches[i].HasLocalResponse
	})
	frame.SetLength(merged)
	return merged, nil
}

// isRefusedForNow reports whether a response means "not stored, try again" to a client.
func isRefusedForNow(resp wire.ProduceResponsePartition) bool {
	return produceerr.OfCode(resp.ErrorCode).LooksRefusedForNow()
}

// Lost tells the steps that the unanswered batches of p will get no response.
func (s *Pipeline) Lost(p *step.Request) {
	s.conn.Lock()
	defer s.conn.Unlock()
	for i := range p.Batches {
		if b := &p.Batches[i]; b.Disposition == step.Tracked {
			s.tracking.Lost(b)
			b.Disposition = step.Settled
		}
	}
}

// LeaderMoved refreshes the metadata, and reports whether another broker now leads a partition that this
// session waits for. The client then has to send its retry to that broker, which knows whether it has the
// batch. LeaderMoved also returns true if Oncegate can't tell who leads, so that the client finds out itself.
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
		if !p.IsForwarded() || p.Sent == nil || s.sent.Read(p.Frame) != nil {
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
