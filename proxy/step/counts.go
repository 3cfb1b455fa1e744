package step

import (
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/proxy/report/notices"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// WithLogStart is the first Produce version whose response has the log start offset.
const WithLogStart = 5

// Success is a broker's response that a batch is stored.
type Success struct {
	Version, Code           int16
	LogAppendTime, LogStart int64
}

// HadBatch reports whether a success shows that the broker had the batch before. newest is the newest
// timestamp in the batch. The result is for counting only, since not every broker shows it.
//
// For a duplicate, Kafka returns a log append time, even if the topic has no such times. Other brokers omit the
// log start offset, or answer DUPLICATE_SEQUENCE_NUMBER.
func (c *Client) HadBatch(at topics.Partition, resp Success, newest int64) (had bool) {
	if resp.Code != wire.None || resp.Version >= WithLogStart && resp.LogStart < 0 {
		return true
	}
	c.Topics.WithLog(at, func(l *topics.Log) {
		had = l.Clock == topics.CreateTime || l.Clock == topics.UnknownClock && resp.LogAppendTime <= newest
	})
	return had && resp.LogAppendTime >= 0
}

// Counts returns the counters of messages.
func (c *Client) Counts() *counts.Messages { return &c.Common.Stats.Messages }

// CountStopped counts duplicates that were stopped for this client. If Kafka alone might have dropped a first
// attempt, its duplicate counts as unsure instead; see counts.Abandoned. It returns how many are sure.
func (c *Client) CountStopped(stopped *atomic.Uint64, duplicates uint64) (sure uint64) {
	if duplicates == 0 {
		return 0
	}
	unsure := duplicates
	if !c.GaveUp.Load() {
		unsure = c.Counts().Abandoned.Take(c.Digest(), duplicates, time.Now())
	}
	c.Counts().Unsure.Add(unsure)
	stopped.Add(duplicates - unsure)
	return duplicates - unsure
}

// CountException counts the messages that an exception affects. It raises one notice for each client and topic.
func (c *Client) CountException(e counts.Exception, topic []byte, id kafkaid.TopicID, messages int32) {
	c.Counts().Hit[e].Add(uint64(max(0, messages)))
	c.NoticeOnce(notices.Notice{Kind: counts.Exceptions[e].Kind, Topic: c.Topics.Name(topic, id)})
}

// CountOffset counts the messages of a batch if the client gets a success without an offset for it.
func (c *Client) CountOffset(a *wire.PartitionResponse, part *wire.ProducePartition) {
	if a.ErrorCode == wire.None && a.BaseOffset < 0 {
		c.CountException(counts.UnknownOffset, part.Topic, part.TopicID, part.Batch.RecordCount)
	}
}
