// Package outcome keeps programs working that were written for an earlier release. The code and its
// documentation are in proxy/internal/retries/receipts.
//
// Deprecated: this is a part of the proxy's implementation. Use package proxy.
package outcome

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/produceerr"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/proxy/internal/retries/receipts"
	"github.com/oncegate/oncegate/upstream"
)

type (
	Batch  = receipts.Batch
	Config = receipts.Config
	Finder = receipts.Finder
	Left   = receipts.Recovered
	Topic  = receipts.Topic
	Unread = receipts.Unread
	Writer = receipts.Writer
)

const MostSearches = receipts.MaxSearches

var ErrNotFound = receipts.ErrNotFound

func AboutSequences(code int16) bool { return produceerr.OfCode(code).AboutSequences() }

type Receipts receipts.Table

func New(cfg Config) *Receipts { return (*Receipts)(receipts.New(cfg)) }

func (r *Receipts) in() *receipts.Table                          { return (*receipts.Table)(r) }
func (r *Receipts) Deleted(c *stamp.Copy)                        { r.in().Deleted(c) }
func (r *Receipts) Digest(batch []byte) ([]stamp.Record, error)  { return r.in().Digest(batch) }
func (r *Receipts) Empty() bool                                  { return r.in().Empty() }
func (r *Receipts) Ended(client string)                          { r.in().EndDisconnect(client) }
func (r *Receipts) Ending(client string)                         { r.in().BeginDisconnect(client) }
func (r *Receipts) Knows(at stamp.Place) bool                    { return r.in().MayHaveRetries(at) }
func (r *Receipts) Lapses() uint64                               { return r.in().TimesForgotten() }
func (r *Receipts) Missed(b *Batch) (u Unread, opened bool)      { return r.in().Missed(b) }
func (r *Receipts) Open() int                                    { return r.in().OpenCopies() }
func (r *Receipts) Read(u Unread, batch []byte)                  { r.in().Read(u, batch) }
func (r *Receipts) Recover(handle func(Topic) uint32) Left       { return r.in().Recover(handle) }
func (r *Receipts) Refused(b *Batch)                             { r.in().Refused(b) }
func (r *Receipts) Replace(at stamp.Place, batch []stamp.Record) { r.in().Replace(at, batch) }
func (r *Receipts) Settle(b *Batch, m produceerr.Meaning)        { r.in().Settle(b, m) }
func (r *Receipts) Sweep(now time.Time)                          { r.in().Sweep(now) }
func (r *Receipts) Taken(b *Batch, code int16) {
	r.in().Settle(b, produceerr.Meaning{Taken: true, Cause: produceerr.OfCode(code).Cause})
}

func (r *Receipts) Telling(b *Batch)                         { r.in().BeforeDelivery(b) }
func (r *Receipts) Told(b *Batch)                            { r.in().Delivered(b) }
func (r *Receipts) Trim()                                    { r.in().Trim() }
func (r *Receipts) Undo(claims []stamp.Claim, c *stamp.Copy) { r.in().Undo(claims, c) }
func (r *Receipts) Unresolved() int                          { return r.in().Unresolved() }

func (r *Receipts) Acknowledge(at stamp.Place, batch []stamp.Record, offset int64, claims ...stamp.Claim) {
	r.in().Acknowledge(at, batch, offset, claims...)
}

func (r *Receipts) Answered(b *Batch, state stamp.State, offset int64) {
	r.in().RecordOutcome(b, state, offset)
}

func (r *Receipts) Fill(v stamp.Verdict, batch []byte, write Writer) (stored bool, code int16, err error) {
	return r.in().Fill(v, batch, write)
}

func (r *Receipts) Meaning(b *Batch, told *wire.ProduceResponsePartition, resent bool) produceerr.Meaning {
	return r.in().Meaning(b, told, resent)
}

func (r *Receipts) Offset(claims []stamp.Claim, rest int64) int64 {
	return r.in().Offset(claims, rest)
}

func (r *Receipts) ReadTail(ctx context.Context, log *upstream.LogView, tail *stamp.Tail, batch []stamp.Record, from int64) error {
	return r.in().ReadTail(ctx, log, tail, batch, from)
}

func (r *Receipts) Search(ctx context.Context, c *stamp.Copy, topic string, find Finder, log *zap.Logger) error {
	return r.in().Search(ctx, c, topic, func(ctx context.Context, s kafkalog.Search) (found kafkalog.Found, err error) {
		found.Offset, found.Batch, err = find(ctx, topic, c.Place.Partition, s.ProducerID, s.Epoch, s.BaseSequence, s.From, s.Since)
		return found, err
	}, log)
}

func (r *Receipts) Sending(b *Batch, topic Topic, now int64, again bool, bytes []byte, chunk *frame.Chunk) {
	r.in().Sending(b, journal.Alone, topic, now, again, bytes, chunk)
}

func (r *Receipts) Submit(q stamp.Question) (v stamp.Verdict, changed <-chan struct{}) {
	return r.in().Submit(q)
}

func (r *Receipts) Unsettled(at stamp.Place) (changed <-chan struct{}) {
	return r.in().PendingChange(at)
}
