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

// This file reads the ids of a batch's records. A records.Identity says how: which part of a record is its id, and what is
// compared. An id inside an Avro value needs its schema, so a read may have to wait for the Schema Registry.

var (
	// ErrUnreadable says that a batch is too large or damaged. A retry can't succeed.
	ErrUnreadable = errors.New("the batch can't be read")
	// ErrNoSchema says that the Schema Registry did not answer. Nothing is known of the batch's ids then.
	ErrNoSchema = errors.New("the ids of a batch can't be read yet")
)

// Identity returns the settings with which a rule's ids are read in a topic. They include the topic id, so that a topic that is
// created again does not inherit the old one's ids.
func (table *Table) Identity(rule *Rule, topic kafkaid.TopicID) records.Identity {
	id := rule.Identity(topic)
	id.Registry = table.Registry
	return id
}

// NewBatch returns a batch with the settings for reading its ids. Its records are not read yet.
func (table *Table) NewBatch(o Origin) *Batch {
	b := &Batch{Origin: o}
	b.Identity = table.Identity(o.Rule, o.TopicID)
	// With Sequences, an idempotent client's records without an id get one from their sequence numbers, so retries are skipped.
	b.Identity.Topic, b.Identity.Partition, b.Identity.Sequences = o.Topic, o.Producer.Partition, true
	table.claims.identify(&b.Identity) // notes whether the store is shared
	// If the client logs in itself, Oncegate has no login with which to write a conflict's dead letter or read its original. It then
	// refuses conflicts, as conflict=reject does, which needs neither. Not with acks=0: that client would not see the error.
	mustRefuseConflicts := o.Rule.KeepsOnlyConflicts() && !o.Acks0 && o.HasOwnLogin
	if mustRefuseConflicts {
		b.Identity.Compare, b.Identity.RejectsConflicts = o.Rule.Compare, true
	}
	return b
}

// Policy is what is known of a topic's cleanup.policy.
type Policy struct {
	IsCompacted bool
	IsUnknown   bool // a broker has refused to tell
}

// SetContent copies into b what its verdicts need from the decoded records: ids, timestamps and record keys. So the caller can
// release got.Batch before b waits in a queue. The topic's policy says whether only the last value of a record key counts.
func (table *Table) SetContent(b *Batch, got *Reading, policy Policy) {
	decoded := got.Batch
	if b.Rule.By == records.ByKey {
		b.ValueDigests = decoded.Values(b.Identity.Scope) // for CountOtherValues
	}
	b.Records = got.Records
	b.OldestTimestamp, b.NewestTimestamp = decoded.Times()
	if b.Rule == WithoutIDs { // this rule only skips an idempotent client's retries, which needs no more
		return
	}
	lastValueCounts := policy.IsCompacted || b.Rule.Precaution == PrecautionOn // the rule can ask for that on any topic
	// Where the last value counts, or may, a resent value without an id can replace a newer one. So it needs a barrier, as a
	// tombstone does. Elsewhere it is an event of its own.
	b.ValuesAreOld = lastValueCounts || policy.IsUnknown
	b.LastValueCounts = lastValueCounts && !b.Identity.OnCompacted // with compacted=enforce, no record key has two values
	b.readRecordKeys(table, &got.Identified, decoded)
	b.RetryCounters, b.WithoutID = decoded.Counters(&b.Identity), got.Lacking
}

// SetUnreadable fills b from the header alone, for a batch that is too large or damaged to decode. Its records get no ids, so the
// batch is written whole, without a check.
func (b *Batch) SetUnreadable(h *wire.BatchHeader) {
	b.Records, b.IsUnreadable, b.OldestTimestamp = make([]ids.Record, h.RecordCount), true, h.BaseTimestamp
}

// Reading is a batch with its ids.
type Reading struct {
	records.Identified
	Batch *records.Batch
	Whole bool // compaction has removed none of its records
}

// Read decodes a client's batch, and returns it with its ids. If it has to wait for the Schema Registry, it calls beforeWait
// first, so that the caller can send what it has buffered. Its error is ErrUnreadable or ErrNoSchema. The caller must release the
// result's Batch before it waits for the network, since other batches may need that memory.
func (table *Table) Read(ctx context.Context, raw []byte, id *records.Identity, beforeWait func()) (Reading, error) {
	const isFromLog = false
	return read(ctx, raw, isFromLog, id, beforeWait)
}

// ReadStored returns the ids of a batch from the log, which show what a slot holds. Compaction may have removed some of its
// records. The result has no Batch, so there is nothing to release. It calls beforeWait before it waits for the Schema Registry.
func (table *Table) ReadStored(ctx context.Context, raw []byte, id *records.Identity, beforeWait func()) (Reading, error) {
	const isFromLog = true
	got, err := read(ctx, raw, isFromLog, id, beforeWait)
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

// read decodes a batch and reads its ids, at first only with the schemas that are known. If one is missing, it calls beforeWait,
// and reads again with a wait for the Schema Registry. So the usual batch never pays for beforeWait.
// isFromLog allows a batch from which compaction has removed records.
func read(ctx context.Context, raw []byte, isFromLog bool, id *records.Identity, beforeWait func()) (Reading, error) {
	got, err := readOnce(NoWait, raw, isFromLog, id)
	if !errors.Is(err, context.Canceled) { // Canceled comes from NoWait, and says that a schema is missing
		return got, err
	}
	beforeWait()
	return readOnce(ctx, raw, isFromLog, id)
}

// readOnce decodes a batch and reads its ids. It waits for missing schemas until ctx ends. isFromLog allows a batch from which
// compaction has removed records. The caller must release got.Batch, unless there is an error.
func readOnce(ctx context.Context, raw []byte, isFromLog bool, id *records.Identity) (got Reading, err error) {
	got.Whole = true
	if isFromLog {
		got.Batch, got.Whole, err = records.OpenStored(raw)
	} else {
		got.Batch, err = records.Open(raw)
	}
	if err != nil {
		return Reading{}, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	by := *id
	by.Sequences = id.Sequences && got.Whole // after compaction, a record's index no longer gives its sequence number
	got.Identified, err = got.Batch.ReadIDs(ctx, &by)
	if err != nil {
		got.Batch.Release()
		return Reading{}, fmt.Errorf("%w: %w", ErrNoSchema, err)
	}
	return got, nil
}
