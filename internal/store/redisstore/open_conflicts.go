package redisstore

import (
	"context"
	"time"
)

// OpenConflicts is the entry "oncegate:open:RULE", in which the Oncegates with a rule share the count of its open conflicts.
// Package inbox says what it holds. Earlier releases ignore it.
type OpenConflicts struct {
	backend *backend
	name    string
}

// openConflictsTTL lets a weekly Job go on from where the last one was.
const openConflictsTTL = 8 * 24 * time.Hour

// OpenConflictsOf returns the entry for the digest of a rule.
//
//go:noinline
func OpenConflictsOf(store *Store, rule string) OpenConflicts {
	return OpenConflicts{store.hidden.(*backend), prefix + "open:" + rule}
}

// Get implements inbox.Store.
func (o OpenConflicts) Get(ctx context.Context) (string, error) { return o.do(ctx, "get", o.name) }

// Swap implements inbox.Store.
func (o OpenConflicts) Swap(ctx context.Context, old, value string) (was string, err error) {
	return o.do(ctx, "eval", swap, 1, o.name, old, value, openConflictsTTL.Milliseconds(), old)
}

func (o OpenConflicts) do(ctx context.Context, command ...any) (string, error) {
	if down := o.backend.down.Load(); down != nil {
		return "", *down
	}
	answers, err := o.backend.execAll(ctx, o.backend.client(), [][]any{command})
	if err != nil {
		return "", err
	}
	return answers[0], nil
}
