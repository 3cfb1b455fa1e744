package stamping

import (
	"cmp"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/writer"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// A retry can come when the bytes of its first attempt are gone, or too old to be sent unasked. Then the writer puts the
// retry's own records into the slot of that attempt, and the log shows what fills it. DescribeProducers would not do, since
// it counts records that can vanish with their leader.

// slotWrite is a write of some records into an old slot.
type slotWrite struct {
	verdict stamp.Verdict
	result  writer.Result
	lowered bool // only the leader may have it
	err     error
}

// fill carries out a Fill verdict. It does not wait for the result.
func (s *Step) fill(p *step.Request, r *retry, v stamp.Verdict) {
	if v.Whole { // the next verdict claims the receipts again
		s.cfg.Receipts.Undo(v.Claims, nil)
	}
	s.cfg.Doubts.overtake(v.Copy.Place) // a chain that was left since this batch has come may no longer fit its slots
	f := &slotWrite{verdict: v}
	r.fills = append(r.fills, f)
	some, err := records.ForSlot(s.view.RecordsOf(r.index), v)
	if err != nil {
		f.err = err
		return
	}
	at := s.cfg.Receipts.LocationOf(v.Copy)
	part := &writer.Part{
		Batch: some, Origin: core.Refill, Stamp: core.Stamp(v.Copy.Slot), Acks: -1, TimeoutMillis: step.RaisedTimeout,
		Before: at.Before, Near: at.Near, FirstTimestamp: v.Copy.Oldest(),
		Done: func(part *writer.Part) { f.result, f.lowered = part.Result, part.Lowered },
	}
	if s.MayLower(p, r.index) {
		allowLowering(part)
	}
	s.conn.Lock()
	s.set.Add(s.taken[r.index], part)
	s.set.Send()
	s.deliver()
}

// resend sends the first attempt of copy c again, and waits for the response. Only the next search tells what the slot
// holds. If the writer gives up, the batch gets its error.
func (s *Step) resend(p *step.Request, r *retry, c *stamp.Copy, attempt []byte) error {
	s.cfg.Doubts.overtake(c.Place)
	w := s.taken[r.index]
	h, _ := wire.PeekBatch(attempt)
	var result writer.Result
	s.conn.Lock()
	s.add(w, &writer.Part{
		Batch: attempt, Origin: core.Refill, Stamp: core.Stamp{ProducerID: h.ProducerID, Epoch: h.ProducerEpoch, First: h.BaseSequence},
		Acks: -1, TimeoutMillis: step.RaisedTimeout,
		Done: func(part *writer.Part) {
			result = part.Result
			if part.AllFailed { // a retry on another connection waits only until this part is done
				s.cfg.Receipts.KeepAttempt(c, attempt)
			}
		},
	})
	s.set.Send()
	s.deliver()
	s.ask.Tasks.Yield()
	if err := s.set.AwaitAnswers(w); err != nil {
		return err
	}
	if result.AllFailed {
		p.Batches[r.index].RespondLocally(s.forClient(result.Response, w.Target))
	}
	return nil
}

// deliver releases the connection's lock after parts were added.
func (s *Step) deliver() {
	if s.set.Deliver() {
		s.conn.FlushResponses()
	}
}

// awaitFills waits for the results of a batch's writes into old slots, and passes them to the core. If the broker
// refuses a write, the batch gets that error.
func (s *Step) awaitFills(p *step.Request, r *retry) (failure error) {
	b, w := &p.Batches[r.index], s.taken[r.index]
	s.ask.Tasks.Yield()
	ended := s.set.AwaitAnswers(w)
	for _, f := range r.fills {
		err := cmp.Or(ended, f.err)
		if err != nil {
			s.cfg.Receipts.NotFilled(f.verdict)
			failure = err
			continue
		}
		a := f.result.Response
		stored, code := s.cfg.Receipts.Filled(f.verdict, produceerr.Response{Code: a.ErrorCode, Offset: a.BaseOffset, LogStart: a.LogStartOffset}, f.lowered)
		switch {
		case b.Disposition == step.Local: // an earlier write of this batch was refused
		case code != wire.None:
			b.RespondLocally(s.forClient(refusedInSlot(a, f.verdict.Claims), w.Target))
		case stored:
			r.found, r.logStart = append(r.found, f.verdict.Copy), a.LogStartOffset
			if !s.hadBatch(w.Target, a, s.view.Partitions[r.index].Batch.MaxTimestamp) {
				r.unsure = append(r.unsure, f.verdict.Copy)
			}
		}
		if a.Details != nil {
			r.throttle = max(r.throttle, a.Details.ThrottleMillis)
		}
	}
	r.fills = nil
	return failure
}

// hadBatch reports whether a success shows that its slot was filled before. newest is the batch's newest timestamp.
func (s *Step) hadBatch(to writer.Target, a wire.PartitionResponse, newest int64) bool {
	return s.client.HadBatch(to.Partition, step.Success{Version: to.Version, Code: a.ErrorCode, LogAppendTime: a.LogAppendTime, LogStart: a.LogStartOffset}, newest)
}

// refusedInSlot returns the response for a client's batch after the broker has refused to write some of its
// records into an old slot.
func refusedInSlot(a wire.PartitionResponse, claims []stamp.Claim) wire.PartitionResponse {
	if a.Details == nil {
		return a
	}
	renumbered := a.Renumbered(step.IndexesOf(claims, true))
	renumbered.Details.Brokers = a.Details.Brokers
	return renumbered
}
