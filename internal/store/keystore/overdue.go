package keystore

import (
	"context"
	"errors"
	"time"
)

// ErrOverdue says that a call was given up before it sent anything. The store is not down.
var ErrOverdue = errors.New("the shared store is too slow for the client's timeout")

type overdueKey struct{}

// WithOverdue returns a context for calls that may be given up, but only before they begin. Ending a context would also stop a
// call halfway, and waste the store's work. isOverdue is called in the caller's goroutine, before and after it queues.
func WithOverdue(ctx context.Context, isOverdue func(queued time.Duration) bool) context.Context {
	return context.WithValue(ctx, overdueKey{}, isOverdue)
}

func isOverdue(ctx context.Context, queued time.Duration) bool {
	ask, _ := ctx.Value(overdueKey{}).(func(time.Duration) bool)
	return ask != nil && ask(queued)
}
