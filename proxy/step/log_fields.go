package step

import (
	"context"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// A success has a log start offset and a log append time. The broker's response may be for a second copy that the client
// never sent, or there may be no response. The client gets both fields as the broker would have set them for its own batch.

// Sent says how a batch went upstream.
type Sent struct {
	To      topics.Partition
	Stamped bool  // with a producer id of Oncegate's
	Once    bool  // as far as Oncegate knows, the broker has not seen its sequence numbers before
	Newest  int64 // its newest timestamp, if it is stamped
}

// SetLogFields learns from resp, and corrects the log append time and log start offset of the success a.
func (c *Client) SetLogFields(version int16, sent Sent, resp wire.PartitionResponse, a *wire.PartitionResponse) {
	stored, hasStart := resp.ErrorCode == wire.None, version >= WithLogStart
	// If Kafka has no idempotence, a success without a log start offset comes from Oncegate's emulator.
	appended := sent.Once && stored && (!hasStart || resp.LogStartOffset >= 0)
	now := c.Common.Clock.Seconds()
	c.Topics.WithLog(sent.To, func(l *topics.Log) {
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
		case sent.Stamped && (l.Clock == topics.CreateTime || l.Clock == topics.UnknownClock && a.LogAppendTime == sent.Newest):
			// For a duplicate, Kafka returns the newest timestamp of the original, even if the producer has set it.
			// This client has sent no sequence numbers, so it must not get the response for a duplicate.
			a.LogAppendTime = UnknownTimestamp
		default:
			l.Appended(resp.BaseOffset, a.LogAppendTime)
		}
	})
}

// ReadAppendTime reads the log append time of a record, or returns UnknownTimestamp. It remembers if the log has no such
// times, or if the user may not read it.
func (c *Client) ReadAppendTime(ctx context.Context, log *kafkalog.Reader, at topics.Partition, offset int64) int64 {
	h, err := log.HeaderAt(ctx, offset)
	clock, appendTime := topics.UnknownClock, int64(UnknownTimestamp)
	if h != nil && h.LogAppendTime() {
		clock, appendTime = topics.LogAppendTime, h.MaxTimestamp
	} else if h != nil {
		clock = topics.CreateTime
	}
	c.Topics.WithLog(at, func(l *topics.Log) {
		l.Hidden = kafkalog.IsFinal(err)
		if l.Clock == topics.UnknownClock {
			l.Clock = clock
		}
	})
	return appendTime
}
