package tracking

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/step"
)

// Settle records the broker's response for a batch with its client's own sequence numbers.
func (s *Step) Settle(p *step.Request, i int, resp *wire.ProduceResponsePartition) error {
	b := &p.Batches[i]
	table, now := s.cfg.Windows, s.cfg.Clock.Seconds()
	// Any batch may be a retry. Oncegate trusts the client to send the same records under the same sequence numbers.
	m := produceerr.Of(produceerr.Response{Code: resp.ErrorCode, Offset: resp.BaseOffset, Resent: p.Resent, Slot: produceerr.Refilled})
	switch {
	case m.Outcome == produceerr.Stored:
		table.Stored(&b.Tracked, m.Offset, now)
		if resp.ErrorCode != wire.None { // kafkajs takes DUPLICATE_SEQUENCE_NUMBER for a failure
			b.Retry = true
			b.ReplaceResponse(wire.None)
		}
	case m.Cause == produceerr.NoTopic:
		if table.IsFirst(&b.Tracked) {
			s.cfg.Cluster.Refresh() // the topic keeps its handle, so that the later batches are still held back
		} else {
			s.client.TopicUnknown(resp)
		}
		table.Failed(&b.Tracked, resp.ErrorCode, now)
	case m.Cause == produceerr.Sequence:
		offset, ok, err := s.findForgotten(p, i)
		if err != nil {
			return err
		}
		if !ok {
			table.Failed(&b.Tracked, resp.ErrorCode, now)
			break
		}
		table.Stored(&b.Tracked, offset, now)
		b.Retry = true
		b.ReplaceResponse(wire.None)
		b.Response.BaseOffset = offset
	default:
		table.Failed(&b.Tracked, resp.ErrorCode, now)
	}
	s.conn.Lock() // other steps look at the batches in the queue
	defer s.conn.Unlock()
	b.Disposition = step.Settled
	return nil
}

// findForgotten searches the log for batch i, which a broker has refused as out of order. The batch may be
// stored all the same. After a restart, a broker remembers only the newest batch of each producer, so the
// retry of an older one looks like a gap. So does the retry of a part of a batch that an earlier Oncegate has
// joined under a rule.
//
// If the batch is not in the log, the client gets the broker's error. If the log can't be read just now, the
// session ends, and the client sends the batch again.
func (s *Step) findForgotten(p *step.Request, i int) (offset int64, ok bool, err error) {
	b := &p.Batches[i]
	from, mayBeStored := s.cfg.Windows.MayBeStored(&b.Tracked)
	if !mayBeStored || s.client.SASLPassthrough.Load() || s.client.Disconnected.Load() || s.sent.ReadOnce(p.Frame) != nil {
		return 0, false, nil
	}
	s.conn.FlushResponses()
	// The search has a deadline, since the client also waits for the responses for its other partitions.
	ctx, cancel := context.WithDeadline(s.client.Ctx, s.cfg.Clock.After(p.Since, s.cfg.GiveUp))
	defer cancel()
	part := &s.sent.Partitions[i]
	topic := s.client.Topics.Name(part.Topic, part.TopicID)
	log := s.client.LeaderLog(topic, part.Index)
	// Last-1 makes the search include the last part of a joined batch, which ends with the broker's newest
	// sequence number.
	if !log.MayHaveForgotten(ctx, b.Tracked.ProducerID, b.Tracked.Epoch, b.Tracked.Last-1) {
		return 0, false, nil
	}
	offset, ok, err = findInLog(ctx, log, &part.Batch, s.sent.RecordsOf(i), from)
	batch := searched{topic, part.Index, b.Tracked.ProducerID, b.Tracked.Epoch, part.Batch.BaseSequence}
	if err != nil && s.cfg.undecided.noteFailure(batch, err) {
		s.client.Log().Info("can't tell yet whether a batch that Kafka calls out of order is stored; the client has to send again",
			zap.String("topic", topic), zap.Int32("partition", part.Index), zap.Error(err))
		return 0, false, step.ErrClientMustResend
	}
	if err != nil && s.client.Ctx.Err() == nil && s.cfg.loggedUnreadable.For(b.Tracked.ProducerID) {
		notice.OutOfOrderUnreadable.Log(s.client.Log(),
			zap.String("topic", topic), zap.Int32("partition", part.Index), zap.Error(err))
	}
	return offset, ok, nil
}

// findInLog searches for a client's batch. It first looks for the whole batch, starting at the offset from.
// Then it looks for a joined batch that contains it.
func findInLog(ctx context.Context, log kafkalog.Log, h *wire.BatchHeader, raw []byte, from int64) (offset int64, ok bool, err error) {
	made := time.UnixMilli(records.SearchTime(raw))
	found, err := log.Find(ctx, kafkalog.Search{ProducerID: h.ProducerID, Epoch: h.ProducerEpoch, BaseSequence: h.BaseSequence, From: from, Since: made, Likely: made})
	at := 0
	if found.Batch == nil && err == nil {
		found, at, err = log.FindAround(ctx, h)
	}
	// The client may reuse a sequence number for an equal, new message. Only a retry also has the old
	// timestamps.
	ok = err == nil && found.Batch != nil && records.Within(found.Batch, raw, at)
	return found.Offset + int64(at), ok, err
}
