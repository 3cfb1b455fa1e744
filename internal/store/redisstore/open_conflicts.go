package redisstore

import (
	"context"
	"time"
)

// OpenConflicts is the entry "oncegate:conflicts:RULE", in which the Oncegates with a rule share the count of its open conflicts.
// Package inbox says what it holds. Earlier releases have "oncegate:open:RULE" instead, whose count is blind to kinds.
type OpenConflicts struct {
	store *Store // a *backend would show the types of go-redis to the compiler; see Store
	name  string
}

// openConflictsTTL lets a weekly Job go on from where the last one was.
const openConflictsTTL = 8 * 24 * time.Hour

// OpenConflictsOf returns the entry for the digest of a rule.
func OpenConflictsOf(store *Store, rule string) OpenConflicts {
	return OpenConflicts{store, prefix + "conflicts:" + rule}
}

// Get implements inbox.Store.
func (o OpenConflicts) Get(ctx context.Context) (string, error) { return o.do(ctx, "get", o.name) }

// Swap implements inbox.Store.
func (o OpenConflicts) Swap(ctx context.Context, old, value string) (was string, err error) {
	return o.do(ctx, "eval", swap, 1, o.name, old, value, openConflictsTTL.Milliseconds(), old)
}

// do sends a command. It is not inlined, since it names the backend; see Store.
//
//go:noinline
func (o OpenConflicts) do(ctx context.Context, command ...any) (string, error) {
	s := o.store.hidden.(*backend)
	if down := s.down.Load(); down != nil {
		return "", *down
	}
	answers, err := s.execAll(ctx, s.client(), [][]any{command})
	if err != nil {
		return "", err
	}
	return answers[0], nil
}
