package idtable

import (
	"context"
	"sync"
	"time"

	"github.com/oncegate/oncegate/dedup/ids"
)

// Before a slow store, a client times out, and sends its batches again over a new connection. The old one still has them. If
// both claimed the ids, each timeout would double the store's work, and so cause the next. Hence a batch waits for one that is
// claiming the same ids. It then finds them in the near cache. This is a matter of cost: two claims do no harm.

// minAttempt is how many records are worth a wait.
const minAttempt = 16

// maxWriteWait limits the wait for the other batch's write, whose connection may hang.
const maxWriteWait = 2 * time.Second

// Attempt is a batch for which others may wait. But for Await, its methods do nothing if it is nil.
type Attempt struct {
	all     *attempts
	firsts  []ids.ID // the first id of each part
	began   time.Time
	claimed chan struct{} // closed after its first lookup
	until   time.Time     // how long others wait after that
	done    <-chan struct{}
}

// attempts has those of all connections.
type attempts struct {
	mu   sync.Mutex
	byID map[ids.ID]*Attempt
}

// BeginAttempt lets nobody wait, since a lookup in memory costs nothing.
func (m *memoryStore) BeginAttempt(*Batch, <-chan struct{}) (own, other *Attempt) { return nil, nil }

// BeginAttempt gives a batch that has to wait no attempt of its own, so nobody waits in a circle.
func (s *sharedStore) BeginAttempt(b *Batch, done <-chan struct{}) (own, other *Attempt) {
	if len(b.Records) < minAttempt {
		return nil, nil
	}
	all := &s.attempts
	own = &Attempt{all: all, firsts: b.firstIDs(), began: time.Now(), claimed: make(chan struct{}), done: done}
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, id := range own.firsts {
		if other := all.byID[id]; other != nil && (other.until.IsZero() || own.began.Before(other.until)) {
			return nil, other
		}
	}
	if all.byID == nil {
		all.byID = make(map[ids.ID]*Attempt)
	}
	for _, id := range own.firsts {
		all.byID[id] = own
	}
	return own, nil
}

// firstIDs returns the id of each part's first record, if that has one.
func (b *Batch) firstIDs() (all []ids.ID) {
	rest := b.Records
	for _, count := range b.Parts {
		if count > 0 && rest[0].ID != (ids.ID{}) {
			all = append(all, rest[0].ID)
		}
		rest = rest[count:]
	}
	return all
}

// Await returns when the attempt is over, when it has had enough time for its write, or when ctx ends.
func (a *Attempt) Await(ctx context.Context) {
	select {
	case <-a.claimed:
	case <-ctx.Done():
		return
	}
	select {
	case <-a.done:
	case <-time.After(time.Until(a.until)):
	case <-ctx.Done():
	}
}

// NoteClaimed is called after a lookup. Others wait for the write at most as long as a claim of their own would take.
func (a *Attempt) NoteClaimed() {
	if a == nil || !a.until.IsZero() {
		return
	}
	a.all.mu.Lock()
	defer a.all.mu.Unlock()
	a.until = time.Now().Add(min(time.Since(a.began), maxWriteWait))
	close(a.claimed)
}

// End is called when the batch has its result.
func (a *Attempt) End() {
	if a == nil {
		return
	}
	a.NoteClaimed()
	a.all.mu.Lock()
	defer a.all.mu.Unlock()
	for _, id := range a.firsts {
		if a.all.byID[id] == a {
			delete(a.all.byID, id)
		}
	}
}
