package produce

import (
	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// howSent returns how a batch went to the client's broker. It must be called before the batch is settled. Its partition
// is zero if Oncegate does not track the batch.
func howSent(p *step.Request, b *step.Batch) (sent step.Sent) {
	sent.Once = !p.Resent && !b.Retry
	if b.Disposition == step.Tracked {
		sent.To = topics.Partition{Topic: b.Tracked.Key.Topic, Index: b.Partition}
	}
	return sent
}

// setFields completes the response for a batch once it is settled, since the broker's may be about a second copy. resp is
// the batch's part of the broker's response, and response is the whole frame.
func (s *Pipeline) setFields(p *step.Request, b *step.Batch, sent step.Sent, resp *wire.ProduceResponsePartition, response []byte) {
	if sent.To.Topic == 0 {
		return
	}
	a := wire.PartitionResponse{ErrorCode: resp.ErrorCode, BaseOffset: resp.BaseOffset, LogAppendTime: resp.LogAppendTime, LogStartOffset: resp.LogStartOffset}
	original := a
	if b.HasLocalResponse {
		a.ErrorCode, a.BaseOffset = b.Response.ErrorCode, b.Response.BaseOffset
	}
	switch {
	case a.ErrorCode == wire.None:
		s.client.SetLogFields(p.Version, sent, original, &a)
	case b.HasLocalResponse:
		a.LogAppendTime = step.UnknownTimestamp
	}
	if !b.HasLocalResponse && a == original {
		return
	}
	if resp.Tagged {
		if part, err := resp.Decode(p.Version, response[frame.LengthPrefix:]); err == nil {
			part.ErrorRecords, part.ErrorMessage = nil, nil // they are about an error that the client does not get
			a.Details = &wire.Details{Partition: &part}
		}
	}
	b.HasLocalResponse, b.Response = true, a
}
