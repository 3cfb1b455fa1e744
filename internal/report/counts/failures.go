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

func (t Target) clientOnly() Target { return Target{Client: t.Client, Host: t.Host} }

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
	// Barred says that the error is from Metadata, and concerns the whole topic; see Bar.
	Barred bool
	// Leader is the broker that a Barred client can't reach. It is negative if the error has another cause.
	Leader int32
	// Left says that the client has got no error, but keeps giving up before its answers come; see Leave.
	Left bool

	isGuess   bool          // it is Barred, and follows no failed write
	began     time.Time     // like Since, but a pause does not end it
	pause     time.Duration // the longest between two errors since then
	confirmed time.Time     // see Confirm
}

// goesOn reports whether an error that came now would continue these errors.
func (f Failure) goesOn(now time.Time) bool { return !f.began.IsZero() && now.Sub(f.Last) <= maxPause }

// nextAttempt returns how long after the last error the client should have tried again. That is known only after a while.
func (f Failure) nextAttempt() time.Duration {
	if f.began.IsZero() || f.Last.Sub(f.began) < failingFor {
		return failingFor
	}
	return max(stoppedAfter, f.pause*3/2)
}

// lastsFor returns how long the target counts as failing if nothing more is heard. The next attempt must have time to fail.
func (f Failure) lastsFor(hasMovedOn bool) time.Duration {
	if hasMovedOn && f.Attempt == 0 && !f.Barred {
		return movedOnAfter
	}
	unconfirmed := min(failingFor, f.nextAttempt())
	if f.Attempt > 0 {
		unconfirmed = max(failingFor, 2*f.Attempt)
	}
	if f.confirmed.IsZero() {
		return unconfirmed
	}
	return max(unconfirmed, f.confirmed.Sub(f.Last)+stoppedAfter)
}

const (
	maxFailures = 2048
	// failingFor is how long a client counts as failing if it does not try again.
	failingFor = time.Minute
	// stoppedAfter takes its place if the client used to try more often. It is also how long a confirmation holds.
	stoppedAfter = 25 * time.Second
	// movedOnAfter takes its place if the client has since written to another partition of the topic.
	movedOnAfter = 5 * time.Second
	// maxPause is the longest time between two errors that belong together.
	maxPause = 11 * time.Minute
)

// Failures records which writes fail. A failure lasts until a write succeeds, or nothing shows its cause any more: no error,
// no Metadata for the client (see Bar), and no Metadata for Oncegate (see Confirm). The zero value is ready for use.
type Failures struct {
	anyFailing atomic.Bool
	awaiting   atomic.Pointer[map[Target]bool] // by clientOnly; see AwaitsDelivery
	answered   atomic.Bool

	mu         sync.Mutex
	known      map[Target]Failure
	unanswered map[Target]*unanswered
	topics     map[Target]topicErrors // by topicOnly
	asking     map[Target]asking      // by topicOnly
	bystanders clientSet
	producers  clientSet // they have asked for a producer id
	writers    clientSet // a write of theirs has succeeded
}

// topicErrors sums up the errors for a client's batches on all partitions of a topic.
type topicErrors struct {
	lastError  time.Time
	hasMovedOn bool // a success has followed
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
	all.fail(to, f)
	all.topics[to.topicOnly()] = topicErrors{lastError: f.Last}
	if f.Attempt > 0 && to.Topic != "" {
		all.noteUnanswered(to, f.Last)
	}
}

// fail does the work that Fail, Bar and Leave share. The caller holds mu.
func (all *Failures) fail(to Target, f Failure) {
	before, known := all.known[to]
	if !known && len(all.known) == maxFailures {
		for other := range all.known { // any will do: those that go on failing come back
			delete(all.known, other)
			delete(all.topics, other.topicOnly())
			break
		}
	}
	f.Batches, f.Since, f.began = before.Batches, before.Since, f.Last
	if f.Attempt == 0 && !f.Barred {
		f.Batches++
	}
	if f.Since.IsZero() {
		f.Since = f.Last
	} else {
		f.Attempt = max(f.Attempt, before.Attempt)
	}
	if before.goesOn(f.Last) {
		f.began, f.pause = before.began, max(before.pause, f.Last.Sub(before.Last))
	}
	if all.known == nil {
		all.known, all.topics = make(map[Target]Failure), make(map[Target]topicErrors)
	}
	all.known[to] = f
	all.anyFailing.Store(true)
}

// Succeed records that a batch is stored. Its client may have gone; see Deliver.
func (all *Failures) Succeed(to Target) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if topic, known := all.topics[to.topicOnly()]; known {
		topic.hasMovedOn = true
		all.topics[to.topicOnly()] = topic
	}
	if !all.known[to].Left {
		all.end(to)
	}
	all.end(to.clientOnly())
}

// end records that the cause of a failure is gone. The caller holds mu.
func (all *Failures) end(to Target) {
	if f, known := all.known[to]; known {
		f.Since, f.began = time.Time{}, time.Time{}
		all.known[to] = f
	}
}

// AwaitingAttempt returns the failures of clients that try so seldom that only Confirm keeps them until the next attempt.
func (all *Failures) AwaitingAttempt(now time.Time) map[Target]Failure {
	awaited := all.All()
	maps.DeleteFunc(awaited, func(_ Target, f Failure) bool {
		return f.Since.IsZero() || f.nextAttempt() <= failingFor || now.Sub(f.Last) > f.nextAttempt()
	})
	return awaited
}

// Confirm records that the cause of a failure is still there.
func (all *Failures) Confirm(to Target, now time.Time) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if f, known := all.known[to]; known {
		f.confirmed = now
		all.known[to] = f
	}
}

// Sweep ends the failures of clients that no longer try, and forgets the errors that are older than keep.
func (all *Failures) Sweep(now time.Time, keep time.Duration) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.sweepUnanswered(now)
	all.sweepAsking(now)
	anyFailing := false
	for to, f := range all.known {
		switch age := now.Sub(f.Last); {
		case age > max(keep, f.lastsFor(false)):
			delete(all.known, to)
			delete(all.topics, to.topicOnly())
		case age <= f.lastsFor(all.topics[to.topicOnly()].hasMovedOn):
			anyFailing = anyFailing || !f.Since.IsZero()
		default:
			// A later success may go unreported. Then two errors wrongly seem to belong together, but Confirm still needs a cause.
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
