package redisstore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/ids/hold"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// This file knows whether the store is down, and since when. Only a check of its health ends an outage.

// ErrDown is a part of each error that a call gets because the store is down or full.
var ErrDown = errors.New("the shared store can't be used")

// outage has the times of the last outage. Its lock is held while backend.down changes.
type outage struct {
	mu           sync.Mutex
	began, ended time.Time
}

// noteDown records that the store is down. Until it answers again, calls fail at once.
func (s *backend) noteDown(err error) error {
	s.errors.Add(1)
	down := fmt.Errorf("%w: %w", ErrDown, err)
	s.outage.mu.Lock()
	wasDown := s.down.Swap(&down) != nil
	if !wasDown {
		s.outage.began = time.Now()
		if isTimeout(err) {
			s.outage.began = s.outage.began.Add(-s.timeout())
		}
	}
	s.outage.mu.Unlock()
	s.dropConnectionsAfter(err)
	s.lanes.noteDown()
	if !wasDown {
		notice.StoreFailed.Log(s.cfg.Log, zap.Strings("IDEMPOTENCY_STORE", s.cfg.Addresses), zap.Error(err))
	}
	return down
}

// noteUp records that the store can be used. It reports whether that ends an outage.
func (s *backend) noteUp() (wasDown bool) {
	s.outage.mu.Lock()
	defer s.outage.mu.Unlock()
	s.wasUp.Store(true)
	if s.down.Load() == nil {
		return false
	}
	s.epoch.number.Add(1)
	s.outage.ended = time.Now()
	s.down.Store(nil)
	return true
}

// WhyUnusable returns why the store can't be used now, or "" if it can. The text may be shown to anybody.
//
//go:noinline
func WhyUnusable(store *Store) string {
	s := store.hidden.(*backend)
	if why := cmp.Or(s.down.Load(), s.outOfReach.Load()); why != nil {
		return withoutArguments((*why).Error())
	}
	if !s.wasUp.Load() {
		return "the shared store has not answered yet"
	}
	return ""
}

// withoutArguments cuts the arguments off a server's error. It quotes those of a command that it does not know, even of AUTH.
func withoutArguments(text string) string {
	text, _, _ = strings.Cut(text, ", with args beginning with")
	return text
}

// OutageOf returns the store's last outage.
//
//go:noinline
func OutageOf(store *Store) hold.Outage {
	s := store.hidden.(*backend)
	s.outage.mu.Lock()
	defer s.outage.mu.Unlock()
	o := hold.Outage{BeganAgo: int64(time.Since(s.outage.began)), Detection: int64(s.timeout())}
	switch down := s.down.Load(); {
	case s.outage.began.IsZero():
		return hold.Outage{}
	case down == nil:
		o.State, o.EndedAgo = hold.Back, int64(time.Since(s.outage.ended))
	case isFull(*down):
		o.State = hold.Full
	default:
		o.State = hold.Down
	}
	return o
}

// isFull reports whether a server has refused a write for lack of room: in its memory, on its disk, or within Kvrocks' max-db-size.
func isFull(err error) bool {
	says := func(text string) bool { return strings.Contains(err.Error(), text) }
	return isReply(err) && slices.ContainsFunc([]string{"OOM ", "No space left", "Max allowed space"}, says)
}
