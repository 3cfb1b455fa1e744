package idtable

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/records"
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
