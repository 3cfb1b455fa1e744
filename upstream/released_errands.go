package upstream

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/logs"
	"github.com/oncegate/oncegate/internal/resolver"
	"github.com/oncegate/oncegate/internal/wire"
)

// These names keep programs working that were written for an earlier release. Oncegate uses logs.Log.

// Guest runs errands over somebody else's connection, and so with that connection's rights. They reach
// only its broker. It is for one goroutine.
type Guest struct{ conn logs.ClientConn }

// NewGuest returns a guest of the connection that ask uses.
func NewGuest(ask Ask) *Guest { return &Guest{logs.ClientConn{Ask: ask}} }

// To returns an errand to a partition. If another broker leads it, see IsElsewhere.
func (g *Guest) To(topic string, index int32) Errand { return Errand(g.conn.Log(topic, index)) }

// IsElsewhere reports whether a broker has refused a request because it does not serve the partition.
func IsElsewhere(err error) bool { return logs.IsElsewhere(err) }

// Appended is a broker's answer to a batch.
type Appended struct {
	Code   int16
	Offset int64
	Sent   bool                                // it went out, so it may be stored even if Append has failed
	Resent bool                                // so did an earlier copy, so an error does not prove that the batch is not stored
	Whole  *kmsg.ProduceResponseTopicPartition // with all other fields
}

// Append does the same as Cluster.Append.
func (e Errand) Append(ctx context.Context, batch []byte) (Appended, error) {
	a, err := logs.Log(e).Append(ctx, batch)
	if err != nil {
		return Appended{Sent: a.Sent, Resent: a.Resent}, err
	}
	whole := a.Answer()
	return Appended{Code: whole.ErrorCode, Offset: whole.BaseOffset, Sent: a.Sent, Resent: a.Resent, Whole: whole}, nil
}

// FindBatch does the same as Cluster.FindBatch.
func (e Errand) FindBatch(ctx context.Context, producerID int64, epoch int16, first int32, from int64, since time.Time) (offset int64, batch []byte, err error) {
	found, err := logs.Log(e).Find(ctx, logs.Search{ProducerID: producerID, Epoch: epoch, First: first, From: from, Since: since})
	return found.Offset, found.Batch, err
}

// FindBatchNow is FindBatch for a batch that nobody expects to arrive.
func (e Errand) FindBatchNow(ctx context.Context, producerID int64, epoch int16, first int32, from int64, since time.Time) (offset int64, batch []byte, err error) {
	found, err := logs.Log(e).Find(ctx, logs.Search{ProducerID: producerID, Epoch: epoch, First: first, From: from, Since: since, Reach: resolver.Written})
	return found.Offset, found.Batch, err
}

// Glance looks for a batch as FindBatch does, but does not wait for it.
func (e Errand) Glance(ctx context.Context, producerID int64, epoch int16, first int32, from int64) (offset int64, batch []byte, err error) {
	found, err := logs.Log(e).Find(ctx, logs.Search{ProducerID: producerID, Epoch: epoch, First: first, From: from, Reach: resolver.Committed})
	return found.Offset, found.Batch, err
}

// End does the same as Cluster.End.
func (e Errand) End(ctx context.Context) (offset int64, err error) { return logs.Log(e).End(ctx) }

// MayRead reports whether the leader lets the errand's user read the log. It tries that at an offset.
func (e Errand) MayRead(ctx context.Context, offset int64) (bool, error) {
	return logs.Log(e).MayRead(ctx, offset)
}

// LastBatch is what a partition's leader knows of a producer's newest batch. Not all in-sync
// replicas may have it yet.
type LastBatch struct {
	Epoch     int16
	Last      int32 // the sequence of its last record
	Timestamp int64 // its newest one, in milliseconds
}

// LastBatch asks about a producer. It returns nil if the leader knows no batch of it.
func (e Errand) LastBatch(ctx context.Context, producerID int64) (last *LastBatch, err error) {
	var p *logs.Producer
	err = logs.Log(e).Run(ctx, func(r *logs.Reader) error {
		p, err = r.Producer(ctx, producerID)
		return err
	})
	if err != nil || p == nil || p.LastSequence < 0 {
		return nil, err
	}
	return &LastBatch{int16(p.ProducerEpoch), p.LastSequence, p.LastTimestamp}, nil
}

// LastBatches returns a producer's last batches, oldest first. It looks back no further than since,
// unless that is the zero time, and stops when the next step would read more than most bytes.
func (e Errand) LastBatches(ctx context.Context, producerID int64, since time.Time, most int) (batches [][]byte, err error) {
	err = logs.Log(e).Run(ctx, func(r *logs.Reader) error {
		batches, err = r.LastBatches(ctx, producerID, since, most)
		return err
	})
	return batches, err
}

// FindAround looks among a producer's last batches for one that has all sequences of the batch with the header h.
// It returns that batch and the index of the first of these records in it, or nil if there is none.
func (c *Cluster) FindAround(ctx context.Context, topic string, index int32, h *wire.BatchHeader) (batch []byte, at int, err error) {
	found, at, err := c.logOf(topic, index).FindAround(ctx, h)
	return found.Batch, at, err
}
