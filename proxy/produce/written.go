package produce

import (
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/stats"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/writer"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// The writer answers each of its batches by itself, in any goroutine. The response to a request is made when its last
// batch is answered.

// owner implements writer.Owner.
type owner struct{ *Pipeline }

func (s owner) Stamped(part *writer.Part)   { s.stamping.Stamped(part) }
func (s owner) Unstamped(part *writer.Part) { s.stamping.Unstamped(part) }

func (s owner) Completed(part *writer.Part) { s.idfilter.FinishStoredLate(part) }
func (s owner) Filter(jobs []*writer.Job)   { s.idfilter.Filter(jobs) }

func (s owner) Done(part *writer.Part) {
	p := part.Request
	b := &p.Batches[part.Index]
	b.WrittenAt = step.UnknownOffset
	s.stamping.Settle(part)
	if b.HasRule {
		s.countFiltered(part)
	}
	if part.Outcome == core.Stored {
		if b.HasRule {
			s.idfilter.FinishWritten(part)
		}
		s.noteWritten(part)
	} else {
		s.noteNotWritten(part)
	}
	s.noteOutcome(p, part.Index, []byte(part.To.Name), part.To.TopicID, b.Response.ErrorCode, b.Response.ErrorCode != part.Response.ErrorCode || part.IsOwnError)
	s.conn.Lock()
	b.IsDone = true
	s.countDown(p, &s.written)
}

// noteWritten completes the success for a part, and counts it.
func (s *Pipeline) noteWritten(part *writer.Part) {
	p, to := part.Request, &part.To
	b, a := &p.Batches[part.Index], part.Response
	s.countLeftOut(b)
	if b.Response.BaseOffset < 0 && !p.Acks0 {
		s.client.CountException(counts.UnknownOffset, []byte(to.Name), to.TopicID, b.Messages)
	}
	if part.Resent {
		s.countResent(part)
	}
	if part.Origin != core.Filtered { // the filter has done that for its batch
		b.WrittenAt = part.WrittenAt
		s.client.SetLogFields(p.Version, step.Sent{To: to.Partition, Stamped: true, Once: !part.Resent, Newest: part.Newest}, a, &b.Response)
	}
}

// countFiltered counts a batch under a rule. Only now is it known whether the batch was written.
func (s *Pipeline) countFiltered(part *writer.Part) {
	to, counters, count := &part.To, s.cfg.Stats, part.Header().RecordCount
	switch {
	case part.IsOwnError:
		counters.Refused.Add(1)
	case part.Skipped == count:
		s.client.CountDuplicate(len(part.Batch))
		s.client.NoteStopped(stats.LeftOut, []byte(to.Name), to.TopicID, to.Index, part.Response.BaseOffset)
		s.showOnStatusPage(to.Partition, true)
	case part.Skipped > 0:
		counters.PartlyLeftOut.Add(1)
		counters.Clients.Retried(s.client.Name())
		fallthrough
	default:
		counters.Stamped.Add(1)
		counters.RecordsProtected.Add(uint64(count - part.Skipped))
	}
}

// countResent counts the messages of a part that the writer has sent more than once.
func (s *Pipeline) countResent(part *writer.Part) {
	to, a := &part.To, &part.Response
	messages, all := uint64(part.Header().RecordCount-part.Skipped), s.client.Counts()
	hadBatch := s.client.HadBatch(to.Partition, step.Success{Version: to.Version, LogAppendTime: a.LogAppendTime, LogStart: a.LogStartOffset}, part.Newest)
	switch {
	case part.Header().ProducerID >= 0 && (hadBatch || part.Lost):
		all.Idempotent.Add(messages)
	case hadBatch && !part.Request.Acks0:
		s.client.CountStopped(&all.SentAgain, messages)
	case part.Lost:
		all.Unsure.Add(messages)
	}
	if part.Lost {
		s.cfg.Stats.Rescued.Add(1)
	}
	if part.Lost || hadBatch {
		s.client.NoteStopped(stats.SentAgain, []byte(to.Name), to.TopicID, to.Index, a.BaseOffset)
	}
}

// noteNotWritten counts the error for a part.
func (s *Pipeline) noteNotWritten(part *writer.Part) {
	p, to := part.Request, &part.To
	b := &p.Batches[part.Index]
	if code := part.Response.ErrorCode; p.AcksRaised && !p.Acks0 && (code == wire.NotEnoughReplicas || code == wire.NotEnoughReplicasAfterAppend) {
		s.client.CountException(counts.TooFewReplicas, []byte(to.Name), to.TopicID, b.Messages)
	}
	s.showOnStatusPage(to.Partition, b.HasRule)
	if p.Acks0 || !s.client.Disconnected.Load() {
		s.cfg.Stats.Clients.Failed(s.client.Name(), b.Response.ErrorCode)
	}
	if p.Acks0 {
		s.refuseAcks0(to.Name)
	}
}

// keepResponses copies the broker's responses into the batches of a request for which the writer has others.
func (s *Pipeline) keepResponses(p *step.Request, r *wire.ProduceResponse, response []byte) error {
	if err := s.sent.ReadOnce(p.Frame); err != nil {
		return &step.ProtocolError{Fault: err.Error()}
	}
	for j := range r.Partitions {
		resp := &r.Partitions[j]
		b := &p.Batches[s.sent.IndexOf(resp, j)]
		if b.HasLocalResponse {
			continue
		}
		b.HasLocalResponse = true
		b.Response = wire.PartitionResponse{ErrorCode: resp.ErrorCode, BaseOffset: resp.BaseOffset, LogAppendTime: resp.LogAppendTime, LogStartOffset: resp.LogStartOffset}
		if details, err := resp.Decode(p.Version, response[frame.LengthPrefix:]); err == nil {
			details.CurrentLeader = kmsg.NewProduceResponseTopicPartitionCurrentLeader() // its address is not kept
			b.Response.Details = &wire.Details{Partition: &details, ThrottleMillis: r.ThrottleMillis}
		}
	}
	s.conn.Lock()
	s.countDown(p, &s.sent)
	return nil
}

// countDown records one of the answers that p awaits. After the last, it makes the response. v is a view that only the
// caller uses. The connection's lock is held, and countDown releases it.
func (s *Pipeline) countDown(p *step.Request, v *step.View) {
	p.Awaited--
	isLast := p.Awaited == 0
	s.conn.Unlock()
	if !isLast {
		return
	}
	response, err := s.responseTo(p, v)
	if err != nil {
		notice.BrokenAnswer.LogWith(s.client.Log(), err.Error(), zap.String("hint", "this is a fault of Oncegate or of the broker; please report it"))
		s.conn.Kill()
		return
	}
	s.conn.Respond(p, response)
}

// responseTo returns the frames for a request whose batches all have their responses.
func (s *Pipeline) responseTo(p *step.Request, v *step.View) (response []byte, err error) {
	if err := v.Read(p.Frame); err != nil {
		return nil, err
	}
	s.idfilter.ObserveWritten(p, v)
	if p.Acks0 {
		return p.Response[:0], nil
	}
	isStored := false
	response = v.AppendResponse(append(p.Response[:0], 0, 0, 0, 0), func(i int) wire.PartitionResponse {
		b := &p.Batches[i]
		if !b.HasLocalResponse { // the broker has left it out
			return step.Failure(wire.RequestTimedOut)
		}
		isStored = isStored || b.Disposition == step.Stamped && b.Response.ErrorCode == wire.None
		return s.forLibrary(b)
	})
	frame.SetLength(response)
	if s.client.Disconnected.Load() && p.Sent == nil {
		s.countAbandoned(p, isStored)
	}
	return response, nil
}
