package counts

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

// Target is a client that writes to a partition. Without a topic, it stands for all writes of the client.
type Target struct {
	Client, Host, Topic string
	Partition           int32
}

func (t Target) topicOnly() Target { return Target{t.Client, t.Host, t.Topic, -1} }

// Failure describes the errors that a Target has got.
type Failure struct {
	Batches    uint64 // how many got an error
	Code       int16  // the last error
	Local      bool   // it came from Oncegate, and not from the broker
	Idempotent bool   // the client sends a producer id
	Last       time.Time
	// Since is when the errors began, if no success has followed them. Otherwise it is zero.
	Since time.Time
	// Attempt is how long a write takes to fail, if Oncegate has waited for Kafka in vain since then. Otherwise it is zero.
	Attempt time.Duration
}

// lastsFor returns how long the target counts as failing if nothing more is heard. The next attempt must have time to fail.
func (f *Failure) lastsFor(hasMovedOn bool) time.Duration {
	if hasMovedOn && f.Attempt == 0 {
		return movedOnAfter
	}
	return max(failingFor, 2*f.Attempt)
}

const (
	maxFailures = 2048
	// failingFor is how long a client counts as failing if it does not try again.
	failingFor = time.Minute
	// movedOnAfter takes its place if the client has since written to another partition of the topic.
	movedOnAfter = 5 * time.Second
)

// Failures records which writes fail. The zero value is ready for use.
type Failures struct {
	anyFailing atomic.Bool
	answered   atomic.Bool

	mu      sync.Mutex
	known   map[Target]Failure
	movedOn map[Target]bool // by topicOnly: a success has followed the last error
}

// NoteAnswer records that a batch has got its result. It reports whether a success must be passed to Succeed.
func (all *Failures) NoteAnswer() (anyFailing bool) {
	if !all.answered.Load() { // a load is cheaper while many connections call this
		all.answered.Store(true)
	}
	return all.anyFailing.Load()
}

// TakeAnswered reports whether a batch has got its result since the last call.
func (all *Failures) TakeAnswered() bool { return all.answered.Swap(false) }

// Fail records an error. It sets the error's Batches and Since. A failure with an Attempt counts no batch, since the client has
// got no answer.
func (all *Failures) Fail(to Target, f Failure) {
	all.mu.Lock()
	defer all.mu.Unlock()
	before, known := all.known[to]
	if !known && len(all.known) == maxFailures {
		for other := range all.known { // any will do: those that go on failing come back
			delete(all.known, other)
			delete(all.movedOn, other.topicOnly())
			break
		}
	}
	f.Batches, f.Since = before.Batches, before.Since
	if f.Attempt == 0 {
		f.Batches++
	}
	if f.Since.IsZero() {
		f.Since = f.Last
	} else {
		f.Attempt = max(f.Attempt, before.Attempt)
	}
	if all.known == nil {
		all.known, all.movedOn = make(map[Target]Failure), make(map[Target]bool)
	}
	all.known[to], all.movedOn[to.topicOnly()] = f, false
	all.anyFailing.Store(true)
}

// Succeed records a success.
func (all *Failures) Succeed(to Target) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if _, known := all.movedOn[to.topicOnly()]; known {
		all.movedOn[to.topicOnly()] = true
	}
	for _, to := range []Target{to, {Client: to.Client, Host: to.Host}} {
		if f, known := all.known[to]; known {
			f.Since = time.Time{}
			all.known[to] = f
		}
	}
}

// Sweep ends the failures of clients that no longer try, and forgets the errors that are older than keep.
func (all *Failures) Sweep(now time.Time, keep time.Duration) {
	all.mu.Lock()
	defer all.mu.Unlock()
	anyFailing := false
	for to, f := range all.known {
		switch age := now.Sub(f.Last); {
		case age > max(keep, f.lastsFor(false)):
			delete(all.known, to)
			delete(all.movedOn, to.topicOnly())
		case age <= f.lastsFor(all.movedOn[to.topicOnly()]):
			anyFailing = anyFailing || !f.Since.IsZero()
		default:
			f.Since = time.Time{}
			all.known[to] = f
		}
	}
	all.anyFailing.Store(anyFailing)
}

// All returns a copy of what is known.
func (all *Failures) All() map[Target]Failure {
	all.mu.Lock()
	defer all.mu.Unlock()
	return maps.Clone(all.known)
}
