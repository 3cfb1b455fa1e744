package audit

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// fetchBytes is the size of one Fetch response. Up to three of them are in memory. A broker sends
// more if a single batch is larger.
const fetchBytes = 2 << 20

// firstFetchBytes is the size of a range's first response. They grow from there, so that a short range costs little.
const firstFetchBytes = 64 << 10

// Batches reads partition after partition, each in the order of its offsets.
// It ends with the first error. It always includes aborted batches, because they
// use up sequence numbers.
func (t *Topic) Batches(ctx context.Context) iter.Seq2[*Batch, error] {
	return func(yield func(*Batch, error) bool) {
		for _, r := range t.Ranges {
			if !t.readRange(ctx, r, yield) {
				return
			}
		}
	}
}

// Entries reads the records of [Topic.Batches]. The caller may keep their bytes.
func (t *Topic) Entries(ctx context.Context) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		for b, err := range t.Batches(ctx) {
			if err != nil {
				yield(Entry{}, err)
				return
			}
			if b.Aborted && t.selected.ReadCommitted {
				continue
			}
			for _, e := range b.Entries {
				if !yield(e, nil) {
					return
				}
			}
		}
	}
}

// chunk is one Fetch response.
type chunk struct {
	raw      []byte
	aborted  []kmsg.FetchResponseTopicPartitionAbortedTransaction
	belowLSO bool
	err      error
}

// readRange reads a range. It decodes one response while it fetches the next.
func (t *Topic) readRange(ctx context.Context, r Range, yield func(*Batch, error) bool) bool {
	if t.members != nil {
		return t.readJoined(ctx, r, yield)
	}
	ctx, cancel := context.WithCancel(ctx)
	chunks := make(chan chunk, 1)
	go t.fetchRange(ctx, r, chunks)
	defer func() {
		cancel()
		for range chunks { // wait until fetchRange has ended
		}
	}()
	d := &decoder{r: r, topic: t.Name, plain: t.decoder}
	for c := range chunks {
		if c.err != nil {
			yield(nil, c.err)
			return false
		}
		d.belowLSO = c.belowLSO
		d.aborted = make(map[int64][]int64)
		for _, a := range c.aborted {
			d.aborted[a.ProducerID] = append(d.aborted[a.ProducerID], a.FirstOffset)
		}
		for _, first := range d.aborted {
			slices.Sort(first)
		}
		for raw, rest, ok := wire.CutBatch(c.raw); ok; raw, rest, ok = wire.CutBatch(rest) {
			if lastOffset(raw) < r.Start {
				continue // the broker sends whole batches, so the first may start earlier
			}
			b, err := d.decode(raw)
			if err != nil {
				yield(nil, err)
				return false
			}
			if b.BaseOffset >= r.End {
				return true
			}
			if !yield(b, nil) {
				return false
			}
		}
	}
	return true
}

// fetchRange fetches a range and sends it to chunks, which it closes at the end.
func (t *Topic) fetchRange(ctx context.Context, r Range, chunks chan<- chunk) {
	defer close(chunks)
	size := int32(firstFetchBytes)
	for at := r.Start; at < r.End; size = min(2*size, fetchBytes) {
		// Below the last stable offset, the broker returns all records and says
		// which transactions were aborted.
		belowLSO := at < r.stable
		p, err := t.fetch(ctx, r, at, size, belowLSO)
		if kafkaerr.Is(err, sarama.ErrOffsetOutOfRange) {
			at, err = t.skipRemoved(ctx, r, at)
			if err == nil {
				continue
			}
		}
		var c chunk
		if err != nil {
			c.err = fmt.Errorf("topic %q partition %d offset %d: %w", t.Name, r.Partition, at, explain(err))
		} else {
			c = chunk{raw: p.RecordBatches, aborted: p.AbortedTransactions, belowLSO: belowLSO}
			at = nextOffset(p, at)
			if len(c.raw) == 0 {
				at = r.End // see tryFetch
			}
		}
		select {
		case chunks <- c:
		case <-ctx.Done():
			return
		}
		if err != nil {
			return
		}
	}
}

// nextOffset returns the offset after the last whole batch of a response.
func nextOffset(p *kmsg.FetchResponseTopicPartition, at int64) int64 {
	for raw, rest, ok := wire.CutBatch(p.RecordBatches); ok; raw, rest, ok = wire.CutBatch(rest) {
		at = max(at, lastOffset(raw)+1)
	}
	return at
}

// skipRemoved returns the offset to continue from, after retention has removed the offset at.
func (t *Topic) skipRemoved(ctx context.Context, r Range, at int64) (int64, error) {
	start, err := t.offsets(ctx, logStart)
	if err != nil {
		return at, err
	}
	if start[r.Partition] <= at {
		return at, errors.New("the log was cut off here while it was read (unclean leader election?)")
	}
	if t.selected.FailsIfDeleted {
		return at, ErrDeleted
	}
	to := min(start[r.Partition], r.End)
	t.moved.Add(to - at)
	return to, nil
}

// fetch sends a Fetch request to the partition's leader. It retries for a while, because leaders
// move, and a new leader doesn't know the high watermark at first.
func (t *Topic) fetch(ctx context.Context, r Range, at int64, size int32, committed bool) (*kmsg.FetchResponseTopicPartition, error) {
	deadline := time.Now().Add(t.retryTimeout)
	if r.awaitsReplicas { // Kafka drops a follower that hangs only after 30 to 45 seconds
		deadline = deadline.Add(t.retryTimeout)
	}
	for wait := 100 * time.Millisecond; ; wait = min(2*wait, 2*time.Second) {
		p, err := t.tryFetch(ctx, r, at, size, committed)
		if err == nil || kafkaerr.Is(err, sarama.ErrOffsetOutOfRange) || !isRetriable(err) || time.Now().After(deadline) {
			return p, err
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(wait):
		}
		metadataErr := t.fetchMetadata(ctx)
		if metadataErr != nil && !isRetriable(metadataErr) {
			return nil, metadataErr
		}
	}
}

// isRetriable reports whether an error may go away by itself.
func isRetriable(err error) bool {
	if errors.Is(err, context.Canceled) || errors.Is(err, kgo.ErrClientClosed) || errors.Is(err, errPermanent) {
		return false
	}
	code, hasCode := kafkaerr.Code(err)
	return !hasCode || kafkaerr.IsRetriable(code) || kafkaerr.Is(err, sarama.ErrUnknown) // as after a failed read from remote storage
}

func (t *Topic) tryFetch(ctx context.Context, r Range, at int64, size int32, committed bool) (*kmsg.FetchResponseTopicPartition, error) {
	req := kafkalog.FetchRequest(t.Name, r.Partition, at, size)
	req.Topics[0].TopicID = t.id
	req.MaxWaitMillis, req.MinBytes = 500, 1
	if committed {
		req.IsolationLevel = 1
	}
	leader := t.leaders[r.Partition]
	if leader < 0 {
		return nil, kafkaerr.FromCode(wire.LeaderNotAvailable)
	}
	raw, err := t.client.Broker(int(leader)).Request(ctx, req)
	if err != nil {
		return nil, fmt.Errorf("broker %d: %w", leader, err)
	}
	resp := raw.(*kmsg.FetchResponse)
	if err := kafkaerr.FromCode(resp.ErrorCode); err != nil {
		return nil, fmt.Errorf("broker %d: %w", leader, err)
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, fmt.Errorf("broker %d answered for other partitions than asked", leader)
	}
	got := &resp.Topics[0].Partitions[0]
	if err := kafkaerr.FromCode(got.ErrorCode); err != nil {
		return nil, fmt.Errorf("broker %d: %w", leader, err)
	}
	switch {
	case nextOffset(got, at) > at:
		return got, nil
	case got.HighWatermark < r.End && r.awaitsReplicas:
		return nil, fmt.Errorf("the replicas of broker %d still lack its newest messages; try again when all brokers work", leader)
	case got.HighWatermark < r.End:
		return nil, fmt.Errorf("the log was cut off: broker %d has a high watermark of %d, it was %d or more", leader, got.HighWatermark, r.End)
	case len(got.RecordBatches) > 0:
		return nil, fmt.Errorf("broker %d sent %d bytes, less than a batch", leader, len(got.RecordBatches))
	case !t.Compacted():
		return nil, fmt.Errorf("broker %d sent nothing, though its high watermark is %d", leader, got.HighWatermark)
	}
	// Compaction removes tombstones and markers, at the end of a log too.
	return got, nil
}
