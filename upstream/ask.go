package upstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/emulate"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/upstream/internal/dial"
)

// NoteLeaders records the leaders of a watched topic, as a broker has told them to somebody else.
func (c *Cluster) NoteLeaders(topic string, t *kmsg.MetadataResponseTopic) {
	c.watch.setLeaders(topic, leadersOf(t))
}

func leadersOf(t *kmsg.MetadataResponseTopic) map[int32]int32 {
	leaders := make(map[int32]int32, len(t.Partitions))
	for _, p := range t.Partitions {
		leaders[p.Partition] = p.Leader
	}
	return leaders
}

// metadata asks all brokers about topics, and returns the first answer.
func (c *Cluster) metadata(names []string, version int16) (*kmsg.MetadataResponse, error) {
	answer, err := c.askAny(AboutTopics(version, names))
	if err != nil {
		return nil, err
	}
	return answer.(*kmsg.MetadataResponse), nil
}

// Limits for searching a log.
const (
	searchReads    = 1024 // of 1 MiB each; a batch beyond that is not found
	searchAttempts = 5    // at the log's end, since the batch may not be on all in-sync replicas yet
	searchPause    = 100 * time.Millisecond
	// searchSlack is how much the clocks of brokers and clients may differ.
	searchSlack = time.Minute
)

// ErrNotCommitted means that a batch can't be read yet.
var ErrNotCommitted = errors.New("the leader has batches that not all in-sync replicas have yet")

// IsTemporary reports whether a search has failed for a reason that ends by itself, as while brokers
// restart. Such a search says nothing, however often it fails.
func IsTemporary(err error) bool {
	var failed *DialError
	return errors.As(err, &failed) && (failed.Step == StepResolve || failed.Step == StepConnect) || slices.ContainsFunc([]error{
		ErrNotCommitted, sarama.ErrOutOfBrokers, sarama.ErrLeaderNotAvailable, sarama.ErrNotLeaderForPartition,
		sarama.ErrOffsetNotAvailable, sarama.ErrUnknownTopicOrPartition,
	}, func(one error) bool { return errors.Is(err, one) })
}

// FindBatch looks for the batch of a producer that begins with a sequence. It returns the batch and
// its base offset, or nil if it is not found. It can read only what all in-sync replicas have; if
// they lag, the error is ErrNotCommitted. It searches from an offset on, or from a time on if the offset
// is negative.
func (c *Cluster) FindBatch(ctx context.Context, topic string, index int32, producerID int64, epoch int16, first int32, from int64, since time.Time) (offset int64, batch []byte, err error) {
	if from < 0 {
		if from, err = c.offsetSince(topic, index, since.Add(-searchSlack)); err != nil {
			return 0, nil, err
		}
	}
	search := func() (int64, []byte, error) {
		log, err := c.readLog(ctx, topic, index)
		if err != nil {
			return 0, nil, err
		}
		defer log.close()
		return log.find(ctx, producerID, epoch, first, from)
	}
	if offset, batch, err = search(); dial.Closed(err) {
		return search() // this shows whether the leader has stopped, or closes the connection every time
	}
	return offset, batch, err
}

// FindBatchBy does the same as FindBatch, but with the rights of somebody else. ask must ask
// the partition's leader.
func FindBatchBy(ctx context.Context, ask Ask, topic string, index int32, producerID int64, epoch int16, first int32, from int64, since time.Time) (offset int64, batch []byte, err error) {
	log := &logReader{ask: ask, topic: topic, index: index}
	if from < 0 {
		if from, err = log.offsetSince(ctx, since.Add(-searchSlack)); err != nil {
			return 0, nil, err
		}
	}
	return log.find(ctx, producerID, epoch, first, from)
}

// find searches the log from an offset on (see FindBatch).
func (r *logReader) find(ctx context.Context, producerID int64, epoch int16, first int32, from int64) (offset int64, batch []byte, err error) {
	end := int64(-1) // of the leader's log, when the search first reached the end of what can be read
	for attempt, reads := 0, 0; attempt < searchAttempts; reads++ {
		if reads == searchReads {
			return 0, nil, nil
		}
		before := r.end
		behind, err := r.committed(ctx, from, func(h *wire.BatchHeader, raw []byte) {
			if h.ProducerID == producerID && h.ProducerEpoch == epoch && h.BaseSequence == first || isMarked(h, emulate.Batch{ProducerID: producerID, Epoch: epoch, First: first}) {
				offset, batch = h.BaseOffset, raw
			}
		})
		if errors.Is(err, sarama.ErrOffsetOutOfRange) {
			start, err := r.offset(ctx, aConsumer, oldest)
			if err != nil || start <= from { // the log ends before this offset
				return 0, nil, err
			}
			from = start // Kafka has deleted the records before it
			continue
		}
		if err != nil || batch != nil {
			return offset, batch, err
		}
		atEnd := behind == from || behind >= r.end // though others may keep writing
		if from = behind; !atEnd {
			continue
		}
		if end < 0 {
			if end, err = r.offset(ctx, aReplica, newest); IsTemporary(err) || ctx.Err() != nil { // not every service tells
				return 0, nil, cmp.Or(err, ctx.Err())
			}
		}
		if catchingUp := before < r.end && r.end < end; !catchingUp {
			attempt++
		}
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < 2*searchPause {
			break
		}
		select {
		case <-time.After(searchPause):
		case <-ctx.Done():
			return 0, nil, ctx.Err()
		}
	}
	if r.end < end {
		return 0, nil, ErrNotCommitted
	}
	return 0, nil, nil
}

// leaderAddr asks the brokers for the address of a partition's leader. The question often comes
// after a fault, so it goes to another broker each time.
func (c *Cluster) leaderAddr(topic string, index int32) (string, error) {
	return c.askLeaderAddr(another, topic, index)
}

func (c *Cluster) askLeaderAddr(begin whom, topic string, index int32) (addr string, err error) {
	r, err := askSoon(c, begin, func(ctx context.Context, l *link) (*kmsg.MetadataResponse, error) {
		r, err := l.metadata(ctx, AboutTopics(withClusterID, []string{topic}))
		if err == nil && len(r.Brokers) == 0 {
			err = errNoBrokers
		}
		return r, err
	})
	if err == nil {
		addr, err = leaderIn(r, index)
	}
	if err != nil {
		return "", fmt.Errorf("can't find out the leader of %s/%d: %w", topic, index, err)
	}
	return addr, nil
}

// leaderIn returns the address of a partition's leader from an answer about one topic.
func leaderIn(r *kmsg.MetadataResponse, index int32) (string, error) {
	if len(r.Topics) != 1 {
		return "", sarama.ErrIncompleteResponse
	}
	t := &r.Topics[0]
	leader, ok := leadersOf(t)[index]
	if !ok {
		return "", cmp.Or(sarama.KError(t.ErrorCode), sarama.ErrUnknownTopicOrPartition)
	}
	for _, b := range r.Brokers {
		if b.NodeID == leader {
			return addrOf(&b), nil
		}
	}
	return "", sarama.ErrLeaderNotAvailable
}
