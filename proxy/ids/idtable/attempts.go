package idtable

import (
	"context"
	"sync"
	"time"

	"github.com/oncegate/oncegate/dedup/ids"
)

// This file lets a batch wait while another batch claims the same ids in a shared store. That other batch's work is an "attempt".
//
// If the store is slow, a client times out, and sends its batches again over a new connection. The old connection still has them.
// If both claimed the ids, each timeout would double the store's work, and so cause the next. After its wait, the second batch
// finds the ids in this process's cache. This only saves work: two claims do no harm.

// minAttempt is how many records a batch needs to be worth a wait.
const minAttempt = 16

// maxWriteWait limits the wait for the other batch's write, whose connection may hang.
const maxWriteWait = 2 * time.Second

// Attempt is a batch for which others may wait. Its methods do nothing if it is nil, except for Await.
type Attempt struct {
	all     *attempts
	firsts  []ids.ID // the first id of each part
	began   time.Time
	claimed chan struct{}   // closed after its first lookup
	until   time.Time       // when others stop waiting for done; zero until claimed is closed
	done    <-chan struct{} // closed when the batch has its result
}

// attempts has the running attempts of all connections, by the first id of each of their parts.
type attempts struct {
	mu   sync.Mutex
	byID map[ids.ID]*Attempt
}

// BeginAttempt returns no attempt. No batch needs to wait for another, since a lookup in memory costs nothing.
func (m *memoryStore) BeginAttempt(*Batch, <-chan struct{}) (own, other *Attempt) { return nil, nil }

// BeginAttempt returns other if another batch is claiming the same ids, so that b can wait for it. Otherwise it registers and
// returns b's own attempt. A batch that has to wait gets no attempt, so nobody waits in a circle. A small batch gets neither.
func (s *sharedStore) BeginAttempt(b *Batch, done <-chan struct{}) (own, other *Attempt) {
	if len(b.Records) < minAttempt {
		return nil, nil
	}
	all := &s.attempts
	own = &Attempt{all: all, firsts: b.firstIDs(), began: time.Now(), claimed: make(chan struct{}), done: done}
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, id := range own.firsts {
		other := all.byID[id]
		isClaiming := other != nil && other.until.IsZero()
		mayBeWriting := other != nil && own.began.Before(other.until)
		if isClaiming || mayBeWriting {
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

// firstIDs returns the id of each part's first record, if that has one. They are enough to recognise a part that is sent again.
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

// Await lets another batch wait for the attempt, so that it does not claim the same ids. It waits for the attempt's first lookup,
// and then for its result. The second wait ends at a.until, since the write may hang. Both end with ctx.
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

// NoteClaimed tells the waiting batches that the attempt's first lookup is over. They now wait for its write, but at most as long
// as that lookup took. After that, a claim of their own would have been quicker. Later calls do nothing.
func (a *Attempt) NoteClaimed() {
	if a == nil || !a.until.IsZero() {
		return
	}
	a.all.mu.Lock()
	defer a.all.mu.Unlock()
	a.until = time.Now().Add(min(time.Since(a.began), maxWriteWait))
	close(a.claimed)
}

// End removes the attempt once its batch has a result, so that no further batch waits for it.
func (a *Attempt) End() {
	if a == nil {
		return
	}
	a.NoteClaimed()
	a.all.mu.Lock()
	defer a.all.mu.Unlock()
	for _, id := range a.firsts {
		if a.all.byID[id] == a { // a later attempt may have taken the id over
			delete(a.all.byID, id)
		}
	}
}
