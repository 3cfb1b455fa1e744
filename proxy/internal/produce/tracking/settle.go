package tracking

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafkalog"
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/upstream"
)

// Settle records the broker's answer for a batch with its client's own sequences.
func (s *Step) Settle(p *step.Request, i int, resp *wire.ProduceResponsePartition) error {
	b := &p.Batches[i]
	table, now := s.cfg.Windows, s.cfg.Clock.Seconds()
	// Any batch may be a retry. Whether other content was sent under its sequences is up to the client.
	switch m := produceerr.Of(produceerr.Response{Code: resp.ErrorCode, Offset: resp.BaseOffset, Resent: p.Resent, Slot: produceerr.Refilled}); {
	case m.Outcome == produceerr.Stored:
		table.Stored(&b.Tracked, m.Offset, now)
		if resp.ErrorCode != wire.None { // kafkajs takes DUPLICATE_SEQUENCE_NUMBER for a failure
			b.Retry = true
			b.ReplaceResponse(wire.None)
		}
	case m.Cause == produceerr.NoTopic:
		if table.IsFirst(&b.Tracked) {
			s.cfg.Cluster.Refresh() // keep the topic's handle: it holds back the batches behind this one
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

// findForgotten looks in the log for batch i, which a broker called out of order. After a
// restart, a broker remembers only the newest batch of each producer, and takes retries of
// older ones for gaps. It does the same with the parts of a batch that an earlier Oncegate has
// joined for their keys. If the batch isn't there, the broker's answer counts. If that can't be told
// just now, the session ends, and the client sends the batch again.
func (s *Step) findForgotten(p *step.Request, i int) (offset int64, ok bool, err error) {
	b := &p.Batches[i]
	from, may := s.cfg.Windows.MayBeStored(&b.Tracked)
	if !may || s.client.SASLPassthrough.Load() || s.client.Gone.Load() || s.sent.ReadOnce(p.Frame) != nil {
		return 0, false, nil
	}
	s.conn.FlushResponses()
	// The client waits meanwhile, also for the answers of its other partitions.
	ctx, cancel := context.WithDeadline(s.client.Ctx, s.cfg.Clock.After(p.Since, s.cfg.GiveUp))
	defer cancel()
	part := &s.sent.Partitions[i]
	topic := s.client.Topics.Name(part.Topic, part.TopicID)
	log := s.client.LeaderLog(topic, part.Index)
	// The last part of a joined batch ends with the broker's newest sequence.
	if !log.MayHaveForgotten(ctx, b.Tracked.ProducerID, b.Tracked.Epoch, b.Tracked.Last-1) {
		return 0, false, nil
	}
	offset, ok, err = findInLog(ctx, log, &part.Batch, s.sent.RecordsOf(i), from)
	if upstream.IsTemporary(err) {
		s.client.Log().Info("can't tell yet whether a batch that Kafka calls out of order is stored; the client has to send again",
			zap.String("topic", topic), zap.Int32("partition", part.Index), zap.Error(err))
		return 0, false, step.ErrCopyRefused
	}
	if err != nil && s.client.Ctx.Err() == nil && s.cfg.gap.For(b.Tracked.ProducerID) {
		s.client.Log().Warn("can't read from the topic whether a batch that Kafka calls out of order is stored; the client gets Kafka's error, and may store it twice",
			zap.String("topic", topic), zap.Int32("partition", part.Index), zap.Error(err))
	}
	return offset, ok, nil
}

// findInLog looks for a client's batch: as it is, from an offset on, and else as a part of a joined batch.
func findInLog(ctx context.Context, log kafkalog.Log, h *wire.BatchHeader, raw []byte, from int64) (offset int64, ok bool, err error) {
	found, err := log.Find(ctx, kafkalog.Search{ProducerID: h.ProducerID, Epoch: h.ProducerEpoch, BaseSequence: h.BaseSequence, From: from, Since: time.UnixMilli(h.BaseTimestamp)})
	at := 0
	if found.Batch == nil && err == nil {
		found, at, err = log.FindAround(ctx, h)
	}
	// The client may use a sequence again for an equal message. A retry has its old timestamps.
	return found.Offset + int64(at), err == nil && found.Batch != nil && records.Within(found.Batch, raw, at), err
}
