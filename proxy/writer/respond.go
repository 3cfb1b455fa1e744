package writer

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

type response = core.Response[wire.PartitionResponse]

// lost is the error for a batch that has got no response. Nobody knows whether it is stored.
var lost = step.Failure(wire.RequestTimedOut)

// HomeAnswered handles the response to the oldest request that was posted. After an error, the connection must end.
// The caller must call FlushResponses before it waits.
func (s *Set) HomeAnswered(response []byte) error {
	s.conn.Lock()
	var err error
	if s.home != nil {
		err = s.home.answered(response)
	}
	s.Send()
	s.finish()
	return err
}

// HomeLost is called when the client's upstream connection has ended, and nothing is being written to it. The lock
// is held. Afterwards the caller must call Settle.
func (s *Set) HomeLost() {
	if s.home != nil {
		s.home.end()
	}
}

// produced handles the response to a Produce request. The lock is held.
func (s *Set) produced(l *link, f *flight, frame []byte) error {
	r := &l.response
	if err := r.Peek(f.version, frame); err != nil {
		return &step.ProtocolError{Fault: fmt.Sprintf("the broker's Produce v%d answer can't be read: %v", f.version, err)}
	}
	// A broker may answer the partitions in any order.
	if len(f.batches) > 1 {
		slices.SortFunc(f.batches, func(a, b outgoing) int { return cmp.Compare(a.writer.Index, b.writer.Index) })
	}
	var decoded []*wire.Details // only if a partition has more than numbers
	now := s.cfg.Clock.Now()
	l.queue.throttledUntil = now + int64(time.Duration(r.ThrottleMillis)*time.Millisecond)
	for j := range r.Partitions {
		resp := &r.Partitions[j]
		out := f.find(resp)
		if out == nil {
			return &step.ProtocolError{Fault: "the broker's answer names a partition that is not in the request"}
		}
		a := wire.PartitionResponse{ErrorCode: resp.ErrorCode, BaseOffset: resp.BaseOffset, LogAppendTime: resp.LogAppendTime, LogStartOffset: resp.LogStartOffset}
		if resp.ErrorCode != wire.None || resp.Tagged || r.ThrottleMillis > 0 {
			if decoded == nil {
				decoded = detailsOf(f.version, frame, len(r.Partitions))
			}
			a.Details = decoded[j]
		}
		out.answered = true
		if out.mayLower {
			s.noteFollowers(out, l, &a)
		}
		s.noticeSlowReplica(out.writer, resp.ErrorCode, now)
		s.respond(out, a, false, now)
	}
	if len(r.Partitions) < len(f.batches) {
		return &step.ProtocolError{Fault: "the broker's answer lacks a partition that is in the request"}
	}
	return nil
}

// find returns the unanswered batch that a response is for, or nil. The batches are sorted by partition.
func (f *flight) find(resp *wire.ProduceResponsePartition) *outgoing {
	at, _ := slices.BinarySearchFunc(f.batches, resp.Index, func(out outgoing, index int32) int { return cmp.Compare(out.writer.Index, index) })
	for ; at < len(f.batches) && f.batches[at].writer.Index == resp.Index; at++ {
		out := &f.batches[at]
		isSame := string(resp.Topic) == out.writer.Name
		if f.version >= namesByID {
			isSame = resp.TopicID == out.writer.TopicID
		}
		if isSame && !out.answered {
			return out
		}
	}
	return nil
}

// detailsOf returns the details of each partition in a Produce response. They are nil if it can't be decoded.
func detailsOf(version int16, frame []byte, count int) []*wire.Details {
	decoded, err := wire.DecodeResponse(int16(kmsg.Produce), version, bytes.Clone(frame))
	if err != nil {
		return make([]*wire.Details, count)
	}
	r, all := decoded.(*kmsg.ProduceResponse), make([]*wire.Details, 0, count)
	for _, t := range r.Topics {
		for i := range t.Partitions {
			all = append(all, &wire.Details{Partition: &t.Partitions[i], Brokers: r.Brokers, ThrottleMillis: r.ThrottleMillis})
		}
	}
	return all
}

// respond passes the response for a batch to its writer's core.
func (s *Set) respond(out *outgoing, a wire.PartitionResponse, isLost bool, now int64) {
	w := out.writer
	r := response{Code: a.ErrorCode, Offset: a.BaseOffset, Lost: isLost, Rest: a}
	if a.Details != nil {
		for _, e := range a.Details.Partition.ErrorRecords {
			r.Invalid = append(r.Invalid, e.RelativeOffset)
		}
	}
	// The batches of an earlier process have no client that could try again.
	r.MayPass = a.LacksReplicas() && (s.owner == nil || w.checkReplicaWait(now))
	if isLost {
		for _, p := range w.core.Parts()[:len(w.core.Parts())-len(w.core.Waiting())] {
			p.Part.Lost = true
		}
	}
	if produceerr.OfCode(a.ErrorCode).Cause == produceerr.NoTopic && w.TopicID == kafkaid.NoTopicID {
		w.core.Retries = false // without a topic id, a new topic would look like the old one
	}
	mustSeek := w.core.Respond(out.ticket, r, now)
	s.collect(w)
	if mustSeek {
		s.client.Log().Debug("a batch is sent again", zap.String("topic", w.Name), zap.Int32("partition", w.Index), zap.Bool("lost", isLost), zap.Int16("code", a.ErrorCode))
		s.client.Counts().Hidden.Add(1)
		s.seek(w, a, isLost, now)
	}
	s.setReady(w)
}

// checkReplicaWait reports whether a batch that has found too few replicas goes again, and records when that wait began.
//
// A leader that has stood still drops its followers for a moment. An error would then make the client retry its whole backlog,
// in any order. So a backlog that has waited long waits a tenth longer. A client with acks=0 gets no error; the core lowers its
// acks instead.
func (w *Writer) checkReplicaWait(now int64) bool {
	parts := w.core.Parts()
	if len(parts) > 0 && parts[0].Origin == core.Claimed { // it stands for the parts behind it
		parts = parts[1:]
	}
	if len(parts) <= core.MaxInFlight || parts[0].Part.Request == nil || parts[0].Part.usesAcks0() {
		return false
	}
	w.lackingSince = cmp.Or(w.lackingSince, now)
	waited := w.lackingSince - parts[0].Part.Request.Since
	return waited >= int64(silentAfter) && now-w.lackingSince < waited/10
}

// fail gives all parts of a writer an error. If it has a job, they get it when that ends.
func (s *Set) fail(w *Writer, a wire.PartitionResponse) {
	if w.job != nil {
		w.job.abort(a)
		w.route.noteProgress() // it seeks no leader meanwhile
	}
	s.reserve(w)
	w.core.Fail(response{Code: a.ErrorCode, Offset: a.BaseOffset, Rest: a})
	s.collect(w)
}

// reserve keeps the order of the parts that have waited for a leader in vain; see core.Writer.Reserve. With Kafka alone, they
// would have waited at the client, in their order. Under a rule, only the filter gives out stamps.
func (s *Set) reserve(w *Writer) {
	hasWaited := w.troubleSince != 0 || s.closed
	if !hasWaited || w.failure != nil || w.hasRule || s.owner == nil {
		return
	}
	if w.core.Need() == core.Epoch && s.producer != nil && !s.producer.isWorn(1) {
		s.begin(w, core.Epoch)
	}
	parts := w.core.Reserve()
	for i := range parts {
		parts[i].Part.IsReserved = true
	}
	s.stamp(w, parts)
}

// collect takes the core's answers.
func (s *Set) collect(w *Writer) {
	answers, failedIn := w.core.Answers(), 0
	for i := range answers {
		a := &answers[i]
		p := a.Part
		if a.Outcome == core.Unstamped {
			s.unstamp(p)
			continue
		}
		if !a.Filtered {
			p.Outcome, p.Response, p.Resent, p.AllFailed = a.Outcome, responseFor(a), a.Resent, a.AllFailed
			p.WrittenAt, p.StampRefusal, p.Lasts = p.Response.BaseOffset, a.StampRefusal, a.Lasts
			p.Lowered = a.Lowered
		}
		if a.AllFailed && failedIn == 0 && p.Request != nil {
			failedIn = p.Request.Number
		}
		s.setWaiting(p, false)
		if p.usesAcks0() {
			w.acks0Parts--
		}
		if a.Outcome == core.Stored && !a.Filtered {
			s.noteStored(w, p)
		} else if !a.AllFailed {
			w.route.noteProgress()
		}
		s.leftDoubts = s.leftDoubts || a.Outcome == core.InDoubt && p.Origin == core.Fresh
		if p.Origin == core.Claimed {
			w.job.result <- p.Result
		} else {
			s.done = append(s.done, p)
		}
	}
	if n := len(answers); n > 0 && answers[n-1].AllFailed {
		s.noteFailure(w, answers[n-1].Response.Rest, failedIn)
	}
	clear(answers)
	if w.busyAt >= 0 && len(w.core.Parts()) == 0 {
		last := s.busy[len(s.busy)-1]
		s.busy[w.busyAt], last.busyAt = last, w.busyAt
		s.busy, w.busyAt = s.busy[:len(s.busy)-1], -1
		w.route.noteProgress()
	}
}

// unstamp prepares a part for another stamp. It gets bytes of its own, since an old request may still be being written.
func (s *Set) unstamp(p *Part) {
	s.owner.Unstamped(p)
	p.Batch, p.inFrame, p.Lost = bytes.Clone(p.Batch), false, false
	if p.Chunk != nil {
		p.Chunk.Release()
		p.Chunk = nil
	}
	s.setWaiting(p, true)
}

func (s *Set) noteStored(w *Writer, p *Part) {
	w.route.noteProgress()
	w.stored++
	if p.Skipped == p.header.RecordCount {
		w.skipped++
	}
	if p.Origin == core.Fresh && p.Stamp.First == 0 {
		w.producer.storedIn[w.Topic], w.producer.checked = true, 0
	}
	s.isFar = w.core.RoundTrip() >= core.FarRoundTrip
	if (p.Origin == core.Fresh || p.Origin == core.Claimed) && p.Response.BaseOffset >= 0 {
		w.lastOffset = p.Response.BaseOffset
	}
}

// responseFor returns a part's share of the response to its batch.
func responseFor(a *core.Answer[*Part, wire.PartitionResponse]) wire.PartitionResponse {
	r := a.Response.Rest
	switch {
	case a.Outcome == core.Stored:
		r.ErrorCode, r.BaseOffset = wire.None, a.Response.Offset
		if d := r.Details; d != nil && d.Brokers != nil { // they are about another partition
			r.Details = &wire.Details{Partition: d.Partition, ThrottleMillis: d.ThrottleMillis}
		}
		if r.BaseOffset >= 0 {
			r.BaseOffset += int64(a.Before)
		}
	case r.ErrorCode == wire.None: // only the leader has a lowered batch, so the filter must not mark its ids as stored
		r = step.Failure(wire.NotEnoughReplicasAfterAppend)
	case a.Joined && len(a.Response.Invalid) > 0:
		r = r.ForRecords(a.Before, a.Part.header.RecordCount)
	case a.AllFailed:
		r.BaseOffset = step.UnknownOffset
	case a.Joined && r.BaseOffset > 0:
		r.BaseOffset += int64(a.Before)
	}
	isForClient := a.AllFailed || a.Part.Origin == core.Fresh
	if isForClient && a.Outcome == core.InDoubt && r.ErrorCode == wire.NotEnoughReplicas { // that code would say that nothing is stored
		r.ErrorCode = wire.NotEnoughReplicasAfterAppend
	}
	return r
}

// Deliver tells the owners of the parts that are done. It is for the goroutine that reads the requests, which
// writes what was posted by itself. The lock is held, and Deliver releases it. It reports whether the caller has to call
// FlushResponses.
func (s *Set) Deliver() bool {
	s.posted = false
	return s.finish()
}

// finish releases the lock, and does what must be done without it. It reports whether it has called an owner.
func (s *Set) finish() (delivered bool) {
	posted, mustGiveUp := s.posted, s.mustGiveUp
	s.posted, s.mustGiveUp = false, false
	if posted {
		s.conn.FlushSoon()
	}
	if mustGiveUp {
		defer s.conn.GiveUp()
	}
	if !s.delivering { // otherwise another goroutine is at it, and takes these parts, too
		for len(s.done) > 0 {
			s.deliverDone()
			delivered = true
		}
	}
	if s.isWatched {
		s.isWatched = false
		s.conn.Wake()
	}
	s.conn.Unlock()
	return delivered
}

// deliverDone calls Done for the parts that are done. The lock is held, and released meanwhile.
func (s *Set) deliverDone() {
	done := s.done
	s.done, s.nextDone, s.delivering = s.nextDone, nil, true
	s.running.Add(1)
	s.conn.Unlock()
	for _, p := range done {
		if p.Done != nil && p.Outcome == core.Stored && s.owner != nil {
			s.owner.Completed(p)
		}
		if p.Done != nil {
			p.Done(p)
		} else {
			s.owner.Done(p)
		}
		if p.Chunk != nil {
			p.Chunk.Release()
		}
	}
	s.conn.Lock()
	for _, p := range done {
		p.writer.answered++
		*p = Part{}
		parts.Put(p)
	}
	if len(done) <= keptBatches {
		s.nextDone = done[:0]
	}
	s.delivering = false
	s.running.Done()
}
