package idtable

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

var (
	// ErrUnreadable says that a batch is too large or damaged. A retry can't succeed.
	ErrUnreadable = errors.New("the batch can't be read")
	// ErrNoSchema says that the Schema Registry did not answer. Nothing is known of the batch's ids then.
	ErrNoSchema = errors.New("the ids of a batch can't be read yet")
)

// Identity returns the rule's identity for a topic id, with the Schema Registry.
func (table *Table) Identity(rule *Rule, topic kafkaid.TopicID) records.Identity {
	id := rule.Identity(topic)
	id.Registry = table.Registry
	return id
}

// NewBatch returns a batch whose records are not read yet.
func (table *Table) NewBatch(o Origin) *Batch {
	b := &Batch{Origin: o}
	b.Identity = table.Identity(o.Rule, o.TopicID)
	b.Identity.Topic, b.Identity.Partition, b.Identity.Sequences = o.Topic, o.Producer.Partition, true
	table.claims.identify(&b.Identity)
	// Without a login of its own, Oncegate can write no letter and read no original. So the rule is one with conflict=reject,
	// which needs neither.
	if o.Rule.KeepsOnlyConflicts() && !o.Acks0 && o.HasOwnLogin {
		b.Identity.Compare, b.Identity.Exact = o.Rule.Compare, true
	}
	return b
}

// Policy is what is known of a topic's cleanup.policy.
type Policy struct {
	IsCompacted bool
	IsUnknown   bool // a broker has refused to tell
}

// SetContent keeps what Read has found in a batch.
func (table *Table) SetContent(b *Batch, got *Reading, policy Policy) {
	decoded := got.Batch
	if b.Rule.By == records.ByKey {
		b.ValueDigests = decoded.Values(b.Identity.Scope)
	}
	b.Records = got.Records
	b.OldestTimestamp, b.NewestTimestamp = decoded.Times()
	if b.Rule == WithoutIDs {
		return
	}
	// A value without an id is an old record only where the last value counts, or may count. Elsewhere it is an event of its own,
	// however often it comes.
	lastValueCounts := policy.IsCompacted || b.Rule.Precaution == PrecautionOn
	b.ValuesAreOld = lastValueCounts || policy.IsUnknown
	b.Compacted = lastValueCounts && !b.Identity.OnCompacted // with that option, no record key has two values
	b.readRecordKeys(table, &got.Identified, decoded)
	b.RetryCounters, b.WithoutID = decoded.Counters(&b.Identity), got.Lacking
}

// SetUnreadable is SetContent for a batch that is too large or damaged. It is written whole, as if no record had an id.
func (b *Batch) SetUnreadable(h *wire.BatchHeader) {
	b.Records, b.IsUnreadable, b.OldestTimestamp = make([]ids.Record, h.RecordCount), true, h.BaseTimestamp
}

// Reading is a batch with its ids.
type Reading struct {
	records.Identified
	Batch *records.Batch
	Whole bool // compaction has removed none of its records
}

// Read returns the ids of a client's batch. If it has to wait for the Schema Registry, it calls
// beforeWait first. Its error is ErrUnreadable or ErrNoSchema. The caller must release the result's
// Batch; see records.Open.
func (table *Table) Read(ctx context.Context, raw []byte, id *records.Identity, beforeWait func()) (Reading, error) {
	return read(ctx, raw, false, id, beforeWait)
}

// ReadStored returns the ids of a batch from the log. It is like Read, but the result has no Batch.
func (table *Table) ReadStored(ctx context.Context, raw []byte, id *records.Identity, beforeWait func()) (Reading, error) {
	got, err := read(ctx, raw, true, id, beforeWait)
	got.Batch.Release()
	got.Batch = nil
	return got, err
}

// NoWait is a context that has ended. A read with it uses only the schemas that are known already. It
// still asks the registry for the others, but does not wait.
var NoWait = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

func read(ctx context.Context, raw []byte, stored bool, id *records.Identity, beforeWait func()) (Reading, error) {
	got, err := readOnce(NoWait, raw, stored, id)
	if !errors.Is(err, context.Canceled) {
		return got, err
	}
	beforeWait()
	return readOnce(ctx, raw, stored, id)
}

func readOnce(ctx context.Context, raw []byte, stored bool, id *records.Identity) (got Reading, err error) {
	got.Whole = true
	if stored {
		got.Batch, got.Whole, err = records.OpenStored(raw)
	} else {
		got.Batch, err = records.Open(raw)
	}
	if err != nil {
		return Reading{}, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	by := *id
	by.Sequences = id.Sequences && got.Whole // otherwise a record's index no longer gives its sequence
	got.Identified, err = got.Batch.ReadIDs(ctx, &by)
	if err != nil {
		got.Batch.Release()
		return Reading{}, fmt.Errorf("%w: %w", ErrNoSchema, err)
	}
	return got, nil
}
