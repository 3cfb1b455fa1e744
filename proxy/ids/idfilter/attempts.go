package idfilter

import (
	"sync"
	"time"

	"github.com/oncegate/oncegate/dedup/ids"
)

// Before a slow store, a client times out, and sends its batches again over a new connection. The old one still has them. If
// both claimed the ids, each timeout would double the store's work, and so cause the next. Hence a job waits for one that is
// claiming the same ids. It then finds them in the near cache. This is a matter of cost: two claims do no harm.

// minAttempt is how many records are worth a wait.
const minAttempt = 16

// maxWriteWait limits the wait for the other job's write, whose connection may hang.
const maxWriteWait = 2 * time.Second

// attempt is a job for which others may wait.
type attempt struct {
	ids     []ids.ID // the first of each part
	began   time.Time
	claimed chan struct{} // closed after its first lookup
	until   time.Time     // how long others wait after that
	done    <-chan struct{}
}

// attempts has those of all connections.
type attempts struct {
	mu   sync.Mutex
	byID map[ids.ID]*attempt
}

// beginAttempt returns nil if the job may claim its ids. Otherwise it returns the attempt for which it has to wait. A job that
// waits has no attempt, so nobody waits in a circle.
func (j *job) beginAttempt() (other *attempt) {
	if j.attempt != nil || !j.store.IsShared() || len(j.batch.Records) < minAttempt {
		return nil
	}
	own := &attempt{began: time.Now(), claimed: make(chan struct{}), done: j.done}
	for _, part := range j.w.Parts {
		if all := idsOf(part).Records; len(all) > 0 && !hasNoID(all[0]) {
			own.ids = append(own.ids, all[0].ID)
		}
	}
	all := &j.cfg.attempts
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, id := range own.ids {
		if other := all.byID[id]; other != nil && (other.until.IsZero() || own.began.Before(other.until)) {
			return other
		}
	}
	if all.byID == nil {
		all.byID = make(map[ids.ID]*attempt)
	}
	for _, id := range own.ids {
		all.byID[id] = own
	}
	j.attempt = own
	return nil
}

// awaitAttempts returns when the job may claim its ids.
func (j *job) awaitAttempts() error {
	for other := j.beginAttempt(); other != nil; other = j.beginAttempt() {
		j.w.LeaveRound()
		if j.awaitAttempt(other); j.ctx.Err() != nil {
			return j.ctx.Err()
		}
	}
	return nil
}

func (j *job) awaitAttempt(other *attempt) {
	defer j.awaitStore()()
	select {
	case <-other.claimed:
	case <-j.ctx.Done():
		return
	}
	select {
	case <-other.done:
	case <-time.After(time.Until(other.until)):
	case <-j.ctx.Done():
	}
}

// noteClaimed is called after a lookup. Others wait for the write at most as long as a claim of their own would take.
func (j *job) noteClaimed() {
	own, all := j.attempt, &j.cfg.attempts
	if own == nil || !own.until.IsZero() {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	own.until = time.Now().Add(min(time.Since(own.began), maxWriteWait))
	close(own.claimed)
}

// endAttempt is called when the job ends.
func (j *job) endAttempt() {
	if j.attempt == nil {
		return
	}
	j.noteClaimed()
	all := &j.cfg.attempts
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, id := range j.attempt.ids {
		if all.byID[id] == j.attempt {
			delete(all.byID, id)
		}
	}
}
