package produce

import (
	"slices"

	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/topics"
)

// A broker's response is about the batch that it got. That batch may be shorter than the client's, or a second
// copy that the client never sent. This file sets each field as the broker would have set it for the client's
// own batch.

// sentAs says how a batch went upstream.
type sentAs struct {
	to         topics.Partition // zero if Oncegate does not track the batch
	stamped    bool             // with a producer id of Oncegate's
	hasIDs     bool             // its slot was chosen by its ids
	idempotent bool             // stamped, although its client has a producer id
	once       bool             // as far as Oncegate knows, the broker has not seen its sequence numbers before
	newest     int64            // its newest timestamp, if the response has a log append time
	written    []int            // the indexes of the records that were sent; nil if all were, or if the broker names no invalid record
}

// howSent returns how batch i was sent. It must be called before the batch is settled.
func (s *Pipeline) howSent(p *step.Request, i int, resp *wire.ProduceResponsePartition) (sent sentAs) {
	b := &p.Batches[i]
	sent.once = !p.Resent && !b.Retry
	switch b.Disposition {
	case step.Tracked:
		sent.to = topics.Partition{Topic: b.Tracked.Key.Topic, Index: b.Partition}
		return sent
	case step.Keyed:
		kb := p.Stamps[i].Keyed
		sent.once = sent.once && kb.Verdict.Claim.Slot == kb.NewSlot
		sent.hasIDs, sent.idempotent = true, kb.Producer.ID >= 0
		if resp.BlamesRecords && len(kb.Verdict.Write) < len(kb.Records) {
			sent.written = slices.Clone(kb.Verdict.Write)
		}
	default:
		return sent
	}
	if resp.BlamesRecords && b.Shortened {
		s.conn.Lock()
		sent.written = pick(step.IndexesOf(p.Stamps[i].Claims, false), sent.written)
		s.conn.Unlock()
	}
	sent.to, sent.stamped = topics.Partition{Topic: p.Stamps[i].Place.Topic, Index: b.Partition}, true
	return sent
}

// pick returns the elements of all at the given indexes. It returns all if either argument is nil.
func pick(all, indexes []int) []int {
	if all == nil || indexes == nil {
		return all
	}
	some := make([]int, len(indexes))
	for n, i := range indexes {
		some[n] = all[i]
	}
	return some
}

// setFields completes the response for batch i once it is settled. resp is the batch's part of the
// broker's response, and response is the whole frame.
func (s *Pipeline) setFields(p *step.Request, i int, sent sentAs, resp *wire.ProduceResponsePartition, response []byte) {
	b := &p.Batches[i]
	if sent.to.Topic == 0 {
		return
	}
	a := wire.PartitionResponse{ErrorCode: resp.ErrorCode, BaseOffset: resp.BaseOffset, LogAppendTime: resp.LogAppendTime, LogStartOffset: resp.LogStartOffset}
	original := a
	if b.HasLocalResponse {
		a.ErrorCode, a.BaseOffset = b.Response.ErrorCode, b.Response.BaseOffset
	}
	switch {
	case a.ErrorCode == wire.None:
		if sent.stamped && a.LogAppendTime >= 0 && s.sent.ReadOnce(p.Frame) == nil {
			sent.newest = s.sent.Partitions[i].Batch.MaxTimestamp
		}
		s.setLogFields(p.Version, sent, original, &a)
	case b.HasLocalResponse:
		a.LogAppendTime = step.UnknownTimestamp
	case sent.written != nil:
		if part, err := resp.Decode(p.Version, response[frame.LengthPrefix:]); err == nil {
			a = wire.Refused(part, sent.written)
		}
	}
	if !b.HasLocalResponse && a == original {
		return
	}
	if a.Details == nil && resp.Tagged {
		if part, err := resp.Decode(p.Version, response[frame.LengthPrefix:]); err == nil {
			part.ErrorRecords, part.ErrorMessage = nil, nil // they are about an error that the client does not get
			a.Details = &wire.Details{Partition: &part}
		}
	}
	b.HasLocalResponse, b.Response = true, a
}

// setLogFields learns from a success, and corrects its log append time and log start offset.
func (s *Pipeline) setLogFields(version int16, sent sentAs, resp wire.PartitionResponse, a *wire.PartitionResponse) {
	stored, hasStart := resp.ErrorCode == wire.None, version >= step.WithLogStart
	// If Kafka has no idempotence, a success without a log start offset comes from Oncegate's emulator.
	appended := sent.once && stored && (!hasStart || resp.LogStartOffset >= 0)
	now := s.cfg.Clock.Seconds()
	s.client.Topics.WithLog(sent.to, func(l *topics.Log) {
		topics.SetMoving(l, false)
		if resp.LogStartOffset >= 0 && stored {
			l.Start, l.StartAt = resp.LogStartOffset, now
		} else if hasStart && resp.LogStartOffset < 0 {
			a.LogStartOffset = l.Start
		}
		switch {
		case appended && a.LogAppendTime < 0:
			l.Clock = topics.CreateTime
		case appended:
			l.Clock = topics.LogAppendTime
			l.Appended(resp.BaseOffset, a.LogAppendTime)
		case a.LogAppendTime < 0:
			if l.Clock == topics.LogAppendTime {
				a.LogAppendTime = l.TimeOf(a.BaseOffset)
			}
		case sent.stamped && (l.Clock == topics.CreateTime || l.Clock == topics.UnknownClock && a.LogAppendTime == sent.newest):
			// For a duplicate, Kafka returns the newest timestamp of the original, even if the producer has set it.
			// This client has sent no sequence numbers, so it must not get the response for a duplicate.
			a.LogAppendTime = step.UnknownTimestamp
		default:
			l.Appended(resp.BaseOffset, a.LogAppendTime)
		}
	})
}
