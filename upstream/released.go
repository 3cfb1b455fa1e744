package upstream

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/resolver"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/upstream/internal/dial"
)

// The names in this file exist for programs that were written for an earlier release. They are thin
// wrappers of the internal package kafkalog.

// Temporary reports whether a request about a partition that failed with err may be answered later.
// Unlike IsTemporary, it reports true for an error that it doesn't know, and false for an unknown topic.
//
// Deprecated: it is a part of the proxy's implementation.
func Temporary(err error) bool {
	return !dial.Closed(err) && !slices.ContainsFunc([]error{
		sarama.ErrUnsupportedVersion, sarama.ErrTopicAuthorizationFailed, sarama.ErrClusterAuthorizationFailed,
		sarama.ErrUnknownTopicOrPartition, sarama.ErrInvalidTopic,
	}, func(lasting error) bool { return errors.Is(err, lasting) })
}

// LeaderAddr asks for the address of a partition's leader.
//
// Deprecated: it is a part of the proxy's implementation.
func (c *Cluster) LeaderAddr(topic string, index int32) (string, error) {
	return c.leaderAddr(topic, index)
}

// OffsetSince asks a partition's leader for the offset of the first record with a timestamp not
// before since. It returns the end of the log if there is none.
//
// Deprecated: it is a part of the proxy's implementation.
func (c *Cluster) OffsetSince(topic string, index int32, since time.Time) (offset int64, err error) {
	err = c.logOf(topic, index).Run(c.life, func(r *kafkalog.Reader) error {
		offset, err = r.OffsetSince(c.life, since)
		return err
	})
	return offset, err
}

// End returns a lower bound for the offset of a partition's next record.
//
// Deprecated: it is a part of the proxy's implementation.
func (c *Cluster) End(topic string, index int32) (int64, error) {
	return c.logOf(topic, index).End(c.life)
}

// Append writes a batch with a producer id to a partition's leader, and returns the broker's error code.
// If that is 0, all in-sync replicas have a batch with these sequences at the offset.
//
// Deprecated: it is a part of the proxy's implementation.
func (c *Cluster) Append(ctx context.Context, topic string, index int32, batch []byte) (code int16, offset int64, err error) {
	a, err := c.logOf(topic, index).Append(ctx, batch)
	if err != nil {
		return 0, 0, err
	}
	return a.Partition().ErrorCode, a.Partition().BaseOffset, nil
}

// FindBatch returns the batch of a producer that begins with a sequence, or nil. It searches from an offset
// on, or from a time on if the offset is negative. If the followers lag, the error is ErrNotCommitted.
//
// Deprecated: it is a part of the proxy's implementation.
func (c *Cluster) FindBatch(ctx context.Context, topic string, index int32, producerID int64, epoch int16, first int32, from int64, since time.Time) (offset int64, batch []byte, err error) {
	found, err := c.logOf(topic, index).Find(ctx, kafkalog.Search{ProducerID: producerID, Epoch: epoch, BaseSequence: first, From: from, Since: since})
	return found.Offset, found.Batch, err
}

// FindBatchBy works like FindBatch, but sends its requests with ask, which must reach the partition's leader.
//
// Deprecated: it is a part of the proxy's implementation.
func FindBatchBy(ctx context.Context, ask Ask, topic string, index int32, producerID int64, epoch int16, first int32, from int64, since time.Time) (offset int64, batch []byte, err error) {
	r := kafkalog.Reader{Ask: ask, Topic: topic, Index: index}
	found, err := r.Find(ctx, kafkalog.Search{ProducerID: producerID, Epoch: epoch, BaseSequence: first, From: from, Since: since})
	return found.Offset, found.Batch, err
}

// MayHaveForgotten reports whether a partition's leader may have forgotten a producer's batch that ends
// with sequence last.
//
// Deprecated: it is a part of the proxy's implementation.
func (c *Cluster) MayHaveForgotten(ctx context.Context, topic string, index int32, producerID int64, epoch int16, last int32) bool {
	return c.logOf(topic, index).MayHaveForgotten(ctx, producerID, epoch, last)
}

// Errands holds Oncegate's own connections to the leaders of partitions. It keeps idle ones for a
// while. The zero value is ready for use.
//
// Deprecated: it is a part of the proxy's implementation.
type Errands struct{ client kafkalog.LeaderClient }

// Errand reads and writes the log of one partition at its leader.
//
// Deprecated: it is a part of the proxy's implementation.
type Errand kafkalog.Log

// To returns the Errand of a partition. It uses the known leader, and asks for the leader only after
// a failure.
func (es *Errands) To(c *Cluster, topic string, index int32) Errand {
	return Errand(es.client.Log(c, topic, index))
}

// Sweep closes the connections that have been idle for a while.
func (es *Errands) Sweep(now time.Time) { es.client.Sweep(now) }

// Close closes all connections. Those in use are closed when their work is done.
func (es *Errands) Close() { es.client.Close() }

// Guest reads and writes logs over a client's connection, and so with that client's rights. It reaches
// only that connection's broker. It is for one goroutine.
//
// Deprecated: it is a part of the proxy's implementation.
type Guest struct{ conn kafkalog.ClientConn }

// NewGuest returns a guest of the connection that ask uses.
//
// Deprecated: it is a part of the proxy's implementation.
func NewGuest(ask Ask) *Guest { return &Guest{kafkalog.ClientConn{Ask: ask}} }

// To returns an errand to a partition. If another broker leads it, see IsElsewhere.
func (g *Guest) To(topic string, index int32) Errand { return Errand(g.conn.Log(topic, index)) }

// IsElsewhere reports whether a broker has refused a request because it does not serve the partition.
//
// Deprecated: it is a part of the proxy's implementation.
func IsElsewhere(err error) bool { return kafkalog.IsElsewhere(err) }

// Appended is a broker's response to a batch.
//
// Deprecated: it is a part of the proxy's implementation.
type Appended struct {
	Code   int16
	Offset int64
	Sent   bool                                // it went out, so it may be stored even if Append has failed
	Resent bool                                // so did an earlier copy, so an error does not prove that the batch is not stored
	Whole  *kmsg.ProduceResponseTopicPartition // with all other fields
}

// Append does the same as Cluster.Append.
func (e Errand) Append(ctx context.Context, batch []byte) (Appended, error) {
	a, err := kafkalog.Log(e).Append(ctx, batch)
	if err != nil {
		return Appended{Sent: a.Sent, Resent: a.Resent}, err
	}
	whole := a.Partition()
	return Appended{Code: whole.ErrorCode, Offset: whole.BaseOffset, Sent: a.Sent, Resent: a.Resent, Whole: whole}, nil
}

// FindBatch does the same as Cluster.FindBatch.
func (e Errand) FindBatch(ctx context.Context, producerID int64, epoch int16, first int32, from int64, since time.Time) (offset int64, batch []byte, err error) {
	found, err := kafkalog.Log(e).Find(ctx, kafkalog.Search{ProducerID: producerID, Epoch: epoch, BaseSequence: first, From: from, Since: since})
	return found.Offset, found.Batch, err
}

// FindBatchNow works like FindBatch, but does not expect that the batch is still on its way.
func (e Errand) FindBatchNow(ctx context.Context, producerID int64, epoch int16, first int32, from int64, since time.Time) (offset int64, batch []byte, err error) {
	found, err := kafkalog.Log(e).Find(ctx, kafkalog.Search{ProducerID: producerID, Epoch: epoch, BaseSequence: first, From: from, Since: since, Reach: resolver.Written})
	return found.Offset, found.Batch, err
}

// Glance looks for a batch as FindBatch does, but does not wait for it.
func (e Errand) Glance(ctx context.Context, producerID int64, epoch int16, first int32, from int64) (offset int64, batch []byte, err error) {
	found, err := kafkalog.Log(e).Find(ctx, kafkalog.Search{ProducerID: producerID, Epoch: epoch, BaseSequence: first, From: from, Reach: resolver.Committed})
	return found.Offset, found.Batch, err
}

// End does the same as Cluster.End.
func (e Errand) End(ctx context.Context) (offset int64, err error) { return kafkalog.Log(e).End(ctx) }

// MayRead reports whether the leader lets the errand's user read the log. It tries that at an offset.
func (e Errand) MayRead(ctx context.Context, offset int64) (bool, error) {
	return kafkalog.Log(e).MayRead(ctx, offset)
}

// LastBatch is what a partition's leader knows of a producer's newest batch. Not all in-sync
// replicas may have it yet.
//
// Deprecated: it is a part of the proxy's implementation.
type LastBatch struct {
	Epoch     int16
	Last      int32 // the sequence of its last record
	Timestamp int64 // its newest one, in milliseconds
}

// LastBatch asks about a producer. It returns nil if the leader knows no batch of it.
func (e Errand) LastBatch(ctx context.Context, producerID int64) (last *LastBatch, err error) {
	var p *kafkalog.Producer
	err = kafkalog.Log(e).Run(ctx, func(r *kafkalog.Reader) error {
		p, err = r.Producer(ctx, producerID)
		return err
	})
	if err != nil || p == nil || p.LastSequence < 0 {
		return nil, err
	}
	return &LastBatch{int16(p.ProducerEpoch), p.LastSequence, p.LastTimestamp}, nil
}

// LastBatches returns a producer's last batches, oldest first. It looks back no further than since,
// unless that is the zero time, and stops when the next step would read more than maxBytes.
func (e Errand) LastBatches(ctx context.Context, producerID int64, since time.Time, maxBytes int) (batches [][]byte, err error) {
	err = kafkalog.Log(e).Run(ctx, func(r *kafkalog.Reader) error {
		batches, err = r.LastBatches(ctx, producerID, since, maxBytes)
		return err
	})
	return batches, err
}

// FindAround looks among a producer's last batches for one that has all sequences of the batch with the header h.
// It returns that batch and the index of the first of these records in it, or nil if there is none.
//
// Deprecated: it is a part of the proxy's implementation.
func (c *Cluster) FindAround(ctx context.Context, topic string, index int32, h *wire.BatchHeader) (batch []byte, at int, err error) {
	found, at, err := c.logOf(topic, index).FindAround(ctx, h)
	return found.Batch, at, err
}

// LogView looks at a partition's log over somebody else's connection to its leader, and so with
// that connection's rights.
type LogView struct{ r kafkalog.Reader }

// ViewLog returns a view of a log. ask must ask the partition's leader.
func ViewLog(ask Ask, topic string, index int32) *LogView {
	return &LogView{kafkalog.Reader{Ask: ask, Topic: topic, Index: index}}
}

// Compacts reports whether the topic is compacted. known is false if the broker does not say.
func (v *LogView) Compacts(ctx context.Context) (compacts, known bool, err error) {
	return v.r.Compacts(ctx)
}

// Start returns the offset of the log's first record.
func (v *LogView) Start(ctx context.Context) (int64, error) { return v.r.Start(ctx) }

// End returns the offset of the log's next record. It counts what only the leader has, if the
// broker tells that.
func (v *LogView) End(ctx context.Context) (int64, error) { return v.r.End(ctx) }

// HeaderAt returns the header of the batch that holds an offset, nil if the broker does not send
// it at once.
func (v *LogView) HeaderAt(ctx context.Context, offset int64) (header *wire.BatchHeader, err error) {
	return v.r.HeaderAt(ctx, offset)
}

// Read calls each for the batches from an offset on, and returns the offset after the last one.
// It stops at end or after the given number of reads of 1 MiB, and skips what Kafka has deleted.
func (v *LogView) Read(ctx context.Context, from, end int64, reads int, each func(*wire.BatchHeader, []byte)) (next int64, err error) {
	return v.r.ReadUpTo(ctx, from, end, reads, each)
}
