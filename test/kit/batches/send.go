package batches

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Send sends records in one batch for each partition. It gets a franz-go client from newClient, and closes it.
//
// kgo.ManualFlushing alone is not enough: a client that learns of the topic during Flush sends what it has so far.
func Send(ctx context.Context, newClient func(...kgo.Opt) *kgo.Client, records ...*kgo.Record) error {
	queued := make(queuedHook, len(records))
	client := newClient(kgo.ManualFlushing(), kgo.WithHooks(queued))
	defer client.Close()
	var result kgo.FirstErrPromise
	for _, r := range records {
		client.Produce(ctx, r, result.Promise())
	}
	for range records {
		select {
		case <-queued:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return cmp.Or(client.Flush(ctx), result.Err())
}

// queuedHook gets a value for each record that is ready to be flushed, or has failed before that.
type queuedHook chan struct{}

func (h queuedHook) OnProduceRecordPartitioned(*kgo.Record, int32) { h.signal() }
func (h queuedHook) OnProduceRecordUnbuffered(*kgo.Record, error)  { h.signal() }

func (h queuedHook) signal() {
	select {
	case h <- struct{}{}:
	default:
	}
}
