package stamping

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// slotWrite is a write of some records into an old slot. It has no response yet.
type slotWrite struct {
	verdict stamp.Verdict
	await   func() (*kmsg.ProduceResponse, error)
}

// fill carries out a Fill verdict: it writes a retry into the slot of its first attempt. If the verdict is
// Whole, the batch goes with the client's request. Otherwise fill sends a separate request, and does not wait
// for the response.
func (s *Step) fill(p *step.Request, r *retry, v stamp.Verdict) {
	b, st := s.view.RecordsOf(r.index), &p.Stamps[r.index]
	if v.Whole {
		wire.StampBatch(b, v.Copy.Slot.ProducerID, v.Copy.Slot.Epoch, v.Copy.Slot.First)
		s.conn.Lock()
		st.Refill(v)
		s.holdClaims(p, st)
		s.conn.Unlock()
		p.Batches[r.index].Disposition, p.Batches[r.index].Retry = step.Stamped, true
		return
	}
	some, err := records.ForSlot(b, v)
	await := func() (*kmsg.ProduceResponse, error) { return nil, err }
	if err == nil {
		await = s.ask.Produce(r.index, some)
	}
	r.fills = append(r.fills, slotWrite{v, await})
}

// awaitFills waits for the responses to a batch's writes into old slots, and passes them to the core. If the broker
// refuses a write, the batch gets that error.
func (s *Step) awaitFills(p *step.Request, r *retry) (failure error) {
	b, at := &p.Batches[r.index], p.Stamps[r.index].Place
	s.readAhead(r)
	for _, f := range r.fills {
		var resp *kmsg.ProduceResponse
		stored, code, err := s.cfg.Receipts.Fill(f.verdict, nil, func([]byte) (_ *kmsg.ProduceResponseTopicPartition, err error) {
			resp, err = f.await()
			if err != nil {
				return nil, err
			}
			return &resp.Topics[0].Partitions[0], nil
		})
		cause := produceerr.OfCode(code).Cause
		switch {
		case err != nil:
			failure = err
			continue
		case b.Disposition == step.Local: // an earlier write of this batch was refused
		case refusesStamps(cause):
			s.stopStamping(cause, at.Topic)
			b.RespondLocally(step.Failure(wire.NotEnoughReplicas))
		case code != wire.None:
			b.RespondLocally(refusedInSlot(resp, f.verdict.Claims))
		case stored:
			r.found, r.logStart = append(r.found, f.verdict.Copy), resp.Topics[0].Partitions[0].LogStartOffset
			if !s.hadBatch(at, r.index, resp) {
				r.unsure = append(r.unsure, f.verdict.Copy)
			}
		}
		r.throttle = max(r.throttle, resp.ThrottleMillis)
	}
	r.fills = nil
	return failure
}

// refusedInSlot returns the response for a client's batch after the broker has refused to write some of its
// records into an old slot.
func refusedInSlot(r *kmsg.ProduceResponse, claims []stamp.Claim) wire.PartitionResponse {
	a := wire.Refused(r.Topics[0].Partitions[0], step.IndexesOf(claims, true))
	a.Details.Brokers, a.Details.ThrottleMillis = r.Brokers, r.ThrottleMillis
	return a
}
