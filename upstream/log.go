package upstream

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/upstream/internal/dial"
)

// offsetSince returns the offset of the first record with a timestamp not before since, or the
// log end offset if there is none. It asks the partition's leader (ListOffsets, KIP-79; needs
// DESCRIBE on the topic).
func (c *Cluster) offsetSince(topic string, index int32, since time.Time) (offset int64, err error) {
	// The end comes first: a batch may be stored between the two questions.
	end, err := c.offsetAt(topic, index, newest)
	if err == nil {
		offset, err = c.offsetAt(topic, index, max(0, since.UnixMilli())) // negative timestamps have special meanings
	}
	if offset < 0 {
		offset = end
	}
	if err != nil {
		return 0, fmt.Errorf("can't get the offset of %s/%d at %v: %w", topic, index, since.UTC().Format(time.RFC3339), err)
	}
	return offset, nil
}

// offsetAt asks a partition's leader for the offset at a time, as a consumer. If that fails, it asks
// another broker who leads, and tries once more.
func (c *Cluster) offsetAt(topic string, index int32, at int64) (offset int64, err error) {
	ask := func(_ context.Context, l *link) (*sarama.OffsetResponse, error) {
		broker, err := l.sarama()
		if err != nil {
			return nil, err
		}
		req := sarama.NewOffsetRequest(dial.SaramaVersion)
		req.AddBlock(topic, index, at, 1)
		return broker.GetAvailableOffsets(req)
	}
	for _, begin := range []whom{usual, another} {
		var addr string
		if addr, err = c.askLeaderAddr(begin, topic, index); errors.Is(err, sarama.ErrOutOfBrokers) {
			break
		} else if err != nil {
			continue
		}
		var r *sarama.OffsetResponse
		if r, err = askAt(c.life, c, c.wanted(), addr, ask); err != nil {
			err = noAnswer{err}
			continue
		}
		switch told := r.GetBlock(topic, index); {
		case told == nil:
			err = sarama.ErrIncompleteResponse
		case told.Err != sarama.ErrNoError:
			err = told.Err
		default:
			return told.Offset, nil
		}
	}
	return 0, err
}

// fetchBytes is how much of a log is read at once.
const fetchBytes = 1 << 20

// Ask sends a request to a broker and returns the answer.
type Ask func(context.Context, kmsg.Request) (kmsg.Response, error)

// logReader reads a partition's log from its leader.
type logReader struct {
	ask   Ask
	conn  net.Conn // only of readLog: what ask uses
	topic string
	index int32
	end   int64 // where the part that all in-sync replicas have ended at the last read
	fetch int16 // the version of Fetch; 0 before the first read

	patience time.Duration // how long scan waits for the followers
}

// readLog connects to the leader of a partition. The caller must call close.
func (c *Cluster) readLog(ctx context.Context, topic string, index int32) (*logReader, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*c.cfg.DialTimeout)
	defer cancel()
	addr, err := c.leaderAddr(topic, index)
	if err != nil {
		return nil, err
	}
	conn, err := c.dialer.Dial(ctx, addr)
	if err != nil {
		return nil, fmt.Errorf("can't read %s/%d: %w", topic, index, err)
	}
	ask := func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		ctx, cancel := context.WithTimeout(ctx, 2*c.cfg.DialTimeout)
		defer cancel()
		answer, err := dial.RoundTrip(ctx, conn, c.cfg.ClientID, req)
		if err != nil {
			return nil, fmt.Errorf("broker %s: %w", addr, dial.Reason(err))
		}
		return answer, nil
	}
	return &logReader{ask: ask, conn: conn, topic: topic, index: index}, nil
}

// offsetSince is like Cluster.offsetSince, but asks through r.
func (r *logReader) offsetSince(ctx context.Context, since time.Time) (int64, error) {
	// The end comes first: a batch may be stored between the two questions.
	end, err := r.offset(ctx, aConsumer, newest)
	if err != nil {
		return 0, err
	}
	offset, err := r.offset(ctx, aConsumer, max(0, since.UnixMilli()))
	if err == nil && offset < 0 {
		offset = end
	}
	return offset, err
}

const (
	newest    = -1 // instead of a time
	oldest    = -2
	aConsumer = -1 // instead of a replica
	aReplica  = 0
)

// offset returns the offset of the first record with a timestamp not before at, −1 if there is
// none. With newest, it returns where the log ends: for a consumer the part that all in-sync
// replicas have, for a replica all that the leader has.
func (r *logReader) offset(ctx context.Context, replica int32, at int64) (int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = 1, replica // Kafka 0.10.1
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Partition, part.Timestamp = r.index, at
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: r.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{part}}}
	answer, err := r.ask(ctx, req)
	if err != nil {
		return 0, err
	}
	problem := sarama.ErrIncompleteResponse
	if topics := answer.(*kmsg.ListOffsetsResponse).Topics; len(topics) == 1 && len(topics[0].Partitions) == 1 {
		p := &topics[0].Partitions[0]
		if p.ErrorCode == 0 {
			return p.Offset, nil
		}
		problem = sarama.KError(p.ErrorCode)
	}
	return 0, fmt.Errorf("can't get the offset of %s/%d: %w", r.topic, r.index, problem)
}

// MayHaveForgotten reports whether a partition's leader may have forgotten a producer's batch
// that ends with sequence last. That is so if the leader remembers a newer batch, or doesn't
// tell what it remembers (DescribeProducers, KIP-664, Kafka 2.8; needs READ on the topic).
func (c *Cluster) MayHaveForgotten(ctx context.Context, topic string, index int32, producerID int64, epoch int16, last int32) bool {
	log, err := c.readLog(ctx, topic, index)
	if err != nil {
		return true
	}
	defer log.close()
	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: []int32{index}}}
	answer, err := log.ask(ctx, req)
	if err != nil {
		return true
	}
	for _, t := range answer.(*kmsg.DescribeProducersResponse).Topics {
		for _, p := range t.Partitions {
			for _, known := range p.ActiveProducers {
				if known.ProducerID == producerID {
					// Sequences wrap. A sequence is newer if it lies less than half of all
					// sequences ahead.
					ahead := uint32(known.LastSequence-last) & (1<<31 - 1)
					return known.ProducerEpoch == int32(epoch) && ahead > 0 && ahead < 1<<30
				}
			}
		}
	}
	return true
}

// close closes the connection.
func (r *logReader) close() { r.conn.Close() }

// fetchVersion returns a version of Fetch that the broker offers. At another one, it would close the
// connection.
func (r *logReader) fetchVersion(ctx context.Context) (int16, error) {
	const best = 10 // Kafka 2.1; from version 11 on, a broker that isn't the leader may answer, too
	answer, err := r.ask(ctx, kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		return 0, err
	}
	for _, k := range answer.(*kmsg.ApiVersionsResponse).ApiKeys {
		if k.ApiKey == int16(kmsg.Fetch) {
			return min(max(best, k.MinVersion), k.MaxVersion), nil
		}
	}
	return best, nil
}

// committed reads batches from an offset on, at most 1 MiB or one batch, and calls each for
// every one (Fetch; needs READ on the topic). It reads only what all in-sync replicas have. It
// returns the offset behind the last batch, or from if there is none. After an error that
// is not the broker's own, the reader can't be used any more.
func (r *logReader) committed(ctx context.Context, from int64, each func(*wire.BatchHeader, []byte)) (behind int64, err error) {
	fail := func(err error) (int64, error) {
		return from, fmt.Errorf("can't read %s/%d at offset %d: %w", r.topic, r.index, from, err)
	}
	if r.fetch == 0 {
		if r.fetch, err = r.fetchVersion(ctx); err != nil {
			return fail(err)
		}
	}
	req := kmsg.NewPtrFetchRequest()
	req.Version = r.fetch
	req.MaxBytes, req.SessionEpoch = fetchBytes, -1
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = r.index, from, fetchBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	answer, err := r.withinQuota(ctx, req)
	if err != nil {
		return fail(err)
	}
	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			if t.Topic != r.topic || p.Partition != r.index {
				continue
			}
			if p.ErrorCode != 0 {
				return fail(sarama.KError(p.ErrorCode))
			}
			r.end = p.HighWatermark
			return max(from, headers(p.RecordBatches, each)), nil
		}
	}
	return fail(sarama.ErrIncompleteResponse)
}

// quotaWindow is a little more than the time over which Kafka measures a quota by default.
const quotaWindow = 12 * time.Second

// withinQuota sends a Fetch request. A reader that is over its quota gets an answer without topics
// (KIP-219), so it asks again. The broker itself delays that request.
func (r *logReader) withinQuota(ctx context.Context, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	for began := time.Now(); ; time.Sleep(searchPause) {
		answer, err := r.ask(ctx, req)
		if err != nil {
			return nil, err
		}
		if told := answer.(*kmsg.FetchResponse); len(told.Topics) > 0 || told.ThrottleMillis <= 0 || time.Since(began) > quotaWindow {
			return told, nil
		}
	}
}

// headers calls each for every complete batch, and returns the offset behind the last one.
func headers(batches []byte, each func(*wire.BatchHeader, []byte)) (behind int64) {
	const before = 12 // size of the base offset and the length, which the length doesn't include
	for len(batches) >= before {
		size := before + int64(int32(binary.BigEndian.Uint32(batches[8:])))
		if size <= before || size > int64(len(batches)) {
			break // a broker may cut off the last batch
		}
		behind = int64(binary.BigEndian.Uint64(batches)) + 1
		// Compaction removes records, so the count may be too low.
		if h, problem := wire.PeekBatch(batches[:size]); problem == wire.BatchOK || problem == wire.BatchBadCount && h.LastOffsetDelta >= 0 {
			behind += int64(h.LastOffsetDelta)
			each(&h, batches[:size])
		}
		batches = batches[size:]
	}
	return behind
}
