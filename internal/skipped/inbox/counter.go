package inbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// maxRecords limits a counter's memory to about 8 MiB. Half a page of open conflicts must be more than ledger.MaxCount, or a flood
// of conflicts would take several passes for each count.
const maxRecords = 4 * ledger.MaxCount

// Count is the open conflicts among some letters. Nobody changes one in place.
type Count struct {
	ledger.Tally
	TopicID [16]byte       `json:"topic_id"`
	Trails  []ledger.Trail `json:"trails"` // by partition
}

// Number returns how many are open, for a sentence.
func (c *Count) Number() string {
	if c.Open > ledger.MaxCount {
		return "more than 10,000"
	}
	return strconv.Itoa(c.Open)
}

// HasRead reports whether the count covers the letters of a partition before an offset.
func (c *Count) HasRead(partition int32, end int64) bool {
	return int(partition) < len(c.Trails) && c.Trails[partition].End >= end
}

// Counter counts the open conflicts of a rule. It is for one goroutine.
type Counter struct {
	book
	letters *letterTopic
	topicID [16]byte
	trails  []ledger.Trail
	next    map[int32]int64 // by partition: the ledger has got all before this offset in its current pass
}

// NewCounter returns a counter for a dead-letter topic. The caller must close it.
func NewCounter(cluster kafkalog.Cluster, topic string, r *Rule) *Counter {
	c := &Counter{book: book{rule: r}, letters: &letterTopic{name: topic, brokers: cluster.Leaders().As(clientID)}}
	c.Resume(Count{})
	return c
}

// Close closes the connections.
func (c *Counter) Close() { c.letters.client.Close() }

// Resume begins anew, but leaves out the true repeats that an earlier count has read.
func (c *Counter) Resume(earlier Count) {
	c.book = newBook(c.rule, maxRecords)
	c.topicID, c.trails = earlier.TopicID, cloneTrails(earlier.Trails)
	c.next = make(map[int32]int64)
}

func cloneTrails(all []ledger.Trail) []ledger.Trail {
	all = slices.Clone(all)
	for i := range all {
		all[i].Spans = slices.Clone(all[i].Spans)
	}
	return all
}

var errOtherLog = errors.New("the dead-letter topic was created again, or has gone back")

// Count reads what is new, and counts. After an error, the next call goes on from there. A topic that does not exist has none.
func (c *Counter) Count(ctx context.Context) (Count, error) {
	id, logs, err := c.letters.survey(ctx)
	if err != nil {
		return Count{}, err
	}
	err = c.read(ctx, id, logs)
	if err == errOtherLog {
		c.Resume(Count{TopicID: id})
		err = c.read(ctx, id, logs)
	}
	if err != nil {
		c.letters.brokers.MarkStale(c.letters.name)
		return Count{}, err
	}
	return Count{c.ledger.Tally(), id, cloneTrails(c.trails)}, nil
}

// read gives the ledger all passes that it needs.
func (c *Counter) read(ctx context.Context, id [16]byte, logs []letterLog) error {
	if id != c.topicID || len(logs) < len(c.trails) {
		return errOtherLog
	}
	c.trails = append(c.trails, make([]ledger.Trail, len(logs)-len(c.trails))...)
	for i, log := range logs {
		if log.end < c.trails[i].End {
			return errOtherLog
		}
		if c.trails[i].DropBefore(log.start) {
			c.ledger.DropBefore(ledger.Place{Partition: log.partition, Offset: log.start})
		}
	}
	for {
		for _, log := range logs {
			if err := c.readPartition(ctx, log); err != nil {
				return err
			}
		}
		if !c.ledger.NextPass() {
			return nil
		}
		clear(c.next)
	}
}

func (c *Counter) readPartition(ctx context.Context, log letterLog) error {
	trail := &c.trails[log.partition]
	spans := trail.From(c.next[log.partition])
	if trail.End < log.end { // from the last known batch on, for its checksum
		spans = append(spans, ledger.Span{max(log.start, trail.End-1), log.end})
	}
	hasChecksum := trail.End > log.start
	for _, span := range spans {
		err := c.letters.read(ctx, log, span, func(h *wire.BatchHeader, raw []byte) error {
			end := h.BaseOffset + int64(h.LastOffsetDelta) + 1
			isLastKnown := h.BaseOffset < trail.End && trail.End <= end
			if isLastKnown && hasChecksum && h.CRC != trail.Checksum {
				return errOtherLog
			}
			err := c.addBatch(ctx, log, h, raw)
			if err == nil && end > trail.End {
				trail.End, trail.Checksum = end, h.CRC
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *Counter) addBatch(ctx context.Context, log letterLog, h *wire.BatchHeader, raw []byte) error {
	if h.Control() {
		return nil
	}
	batch, isWhole, err := records.DecodeStored(raw) // a key may wait for the Schema Registry
	if err != nil {
		return fmt.Errorf("the batch at %d/%d: %w", log.partition, h.BaseOffset, err)
	}
	defer batch.Release()
	if !isWhole {
		return errors.New("compaction has removed dead letters")
	}
	var r identity.Record
	first := max(h.BaseOffset, log.start, c.next[log.partition])
	for offset := first; offset < h.BaseOffset+int64(batch.Len()); offset++ {
		if !records.ReadLetter(batch, int(offset-h.BaseOffset), &r) { // another program has written it
			continue
		}
		if h.LogAppendTime() {
			r.Timestamp = h.MaxTimestamp
		}
		matters, err := c.add(ctx, ledger.Place{Partition: log.partition, Offset: offset}, r)
		if err != nil {
			return err
		}
		if matters {
			c.trails[log.partition].Mark(offset)
		}
		c.next[log.partition] = offset + 1
	}
	return nil
}
