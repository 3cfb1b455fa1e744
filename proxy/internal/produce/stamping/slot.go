package stamping

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafkalog"
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/resolver"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// fill is a write of some records into an old slot, whose answer is awaited.
type fill struct {
	retry   *retry
	verdict stamp.Verdict
	await   func() (*kmsg.ProduceResponse, error)
}

// fill carries out a Fill verdict. It does not wait for the broker.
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
	s.fills = append(s.fills, fill{r, v, await})
}

// awaitFills reports the answers to all fills. If the broker refuses one, its batch gets that answer.
func (s *Step) awaitFills(p *step.Request) (failure error) {
	for _, f := range s.fills {
		r := f.retry
		b, at := &p.Batches[r.index], p.Stamps[r.index].Place
		var resp *kmsg.ProduceResponse
		stored, code, err := s.cfg.Receipts.Fill(f.verdict, nil, func([]byte) (_ *kmsg.ProduceResponseTopicPartition, err error) {
			if resp, err = f.await(); err != nil {
				return nil, err
			}
			return &resp.Topics[0].Partitions[0], nil
		})
		switch {
		case err != nil:
			failure = err
			continue
		case b.Disposition == step.Local: // an earlier one was refused
		case s.refusesStamps(produceerr.OfCode(code).Cause, at.Topic):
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
	s.fills, s.confirmedTopic = nil, -1
	return failure
}

// search looks in the log for what fills the slot of an older batch, in the topic of batch i. A copy has an offset
// only if a broker has answered it. Then nothing is on its way, and the search need not wait.
func (s *Step) search(i int, c *stamp.Copy) error {
	part := &s.view.Partitions[i]
	s.confirmedTopic = -1 // this takes a while
	s.conn.Flush()
	find := func(ctx context.Context, _ string, _ int32, producerID int64, epoch int16, first int32, from int64, since time.Time) (int64, []byte, error) {
		search := kafkalog.Search{ProducerID: producerID, Epoch: epoch, BaseSequence: first, From: from, Since: since}
		if from >= 0 {
			search.Reach = resolver.Written
		}
		found, err := s.ask.LogOf(i).Find(ctx, search)
		return found.Offset, found.Batch, err
	}
	return s.cfg.Receipts.Search(s.client.Ctx, c, s.client.Topics.Name(part.Topic, part.TopicID), find, s.client.Log())
}

// refusedInSlot returns the client's answer if the broker has refused the claimed records of its
// batch in a request of Oncegate's own.
func refusedInSlot(r *kmsg.ProduceResponse, claims []stamp.Claim) wire.PartitionResponse {
	a := wire.Refused(r.Topics[0].Partitions[0], step.IndexesOf(claims, true))
	a.Details.Brokers, a.Details.ThrottleMillis = r.Brokers, r.ThrottleMillis
	return a
}
