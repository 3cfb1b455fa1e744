package stamping

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/logs"
	"github.com/oncegate/oncegate/internal/meaning"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// fill carries out a Fill verdict that isn't Whole. If the broker refuses the records, fill answers
// batch i. told is the broker's answer.
func (s *Step) fill(p *step.Request, i int, v stamp.Verdict) (stored bool, told *kmsg.ProduceResponse, err error) {
	stored, code, err := s.cfg.Receipts.Fill(v, s.view.RecordsOf(i), func(some []byte) (_ *kmsg.ProduceResponseTopicPartition, err error) {
		if told, err = s.ask.Produce(i, some); err != nil {
			return nil, err
		}
		return &told.Topics[0].Partitions[0], nil
	})
	switch {
	case err != nil:
		return false, nil, err
	case s.refusesStamps(meaning.OfCode(code).Cause, p.Stamps[i].Place.Topic):
		p.Batches[i].AnswerLocally(step.Failure(wire.NotEnoughReplicas))
	case code != wire.None:
		p.Batches[i].AnswerLocally(refusedInSlot(told, v.Claims))
	}
	return stored, told, nil
}

// search looks in the log for what fills the slot of an older batch, in the topic of batch i.
func (s *Step) search(i int, c *stamp.Copy) error {
	part := &s.view.Partitions[i]
	s.conn.Flush()
	find := func(ctx context.Context, _ string, _ int32, producerID int64, epoch int16, first int32, from int64, since time.Time) (int64, []byte, error) {
		found, err := s.ask.LogOf(i).Find(ctx, logs.Search{ProducerID: producerID, Epoch: epoch, First: first, From: from, Since: since})
		return found.Offset, found.Batch, err
	}
	return s.cfg.Receipts.Search(s.client.Ctx, c, s.client.Topics.Name(part.Topic, part.TopicID), find, s.client.Log())
}

// refusedInSlot returns the client's answer if the broker has refused the claimed records of its
// batch in a request of Oncegate's own.
func refusedInSlot(r *kmsg.ProduceResponse, claims []stamp.Claim) wire.PartitionAnswer {
	a := wire.Refused(r.Topics[0].Partitions[0], step.IndexesOf(claims, true))
	a.Details.Brokers, a.Details.ThrottleMillis = r.Brokers, r.ThrottleMillis
	return a
}
