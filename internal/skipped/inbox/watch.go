package inbox

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/internal/skipped/inbox/lease"
)

// Beat is the time between two looks at the count.
const Beat = 5 * time.Second

const (
	// trustedFor outlasts an election, and the death of the reader.
	trustedFor = 12 * Beat
	// firstCountWithin is how long a new watch may be without a count, and raise no alarm. It may wait two beats for a reader
	// that has died.
	firstCountWithin = 3 * Beat
)

// Status is what a Watch knows.
type Status struct {
	Count           // the last one
	At    time.Time // when that began; zero if it is not of this rule
	Err   error     // why this process could not count since then

	began time.Time // the watch
}

// IsCurrent reports whether the count can be relied on. Otherwise, zero means nothing.
func (s *Status) IsCurrent() bool { return time.Since(s.At) < trustedFor && !s.isUnconfirmed() }

// isUnconfirmed reports whether only a count from before the watch says that nothing is open. The process that this one replaces
// may have skipped a conflict after it.
func (s *Status) isUnconfirmed() bool { return s.Open == 0 && !s.At.IsZero() && s.At.Before(s.began) }

// IsOverdue reports whether there should be a current count by now, and is none.
func (s *Status) IsOverdue() bool {
	return !s.IsCurrent() && !s.began.IsZero() && time.Since(s.began) >= firstCountWithin
}

// IsDenied reports whether this process may not read the letters.
func (s *Status) IsDenied() bool { return errors.Is(s.Err, sarama.ErrTopicAuthorizationFailed) }

// Source is a *Counter in the product.
type Source interface {
	Count(context.Context) (Count, error)
	Resume(Count)
}

// Watch keeps the count of one rule up to date.
type Watch struct {
	source Source
	status atomic.Pointer[Status]

	// Only Run uses these.
	store    Store // may be nil
	lease    lease.Lease
	counting chan Status        // has the result of the count that is running; nil if none is
	cancel   context.CancelFunc // ends that count
	resumeAt *Count             // another's, which the source has not got yet
}

// NewWatch returns a watch that shows an earlier count, such as that of the rule before a change, until it has one of its own.
func NewWatch(source Source, earlier Count) *Watch {
	w := &Watch{source: source, resumeAt: &earlier}
	w.status.Store(&Status{Count: earlier})
	return w
}

// Status may be called by any goroutine.
func (w *Watch) Status() *Status { return w.status.Load() }

func (w *Watch) update(change func(*Status)) {
	s := *w.Status()
	change(&s)
	w.status.Store(&s)
}

// Run works until ctx ends, and calls each after each beat, and when a long count ends. Without a store, this process counts for
// itself.
func (w *Watch) Run(ctx context.Context, store Store, each func(*Status)) {
	w.store = store
	w.update(func(s *Status) { s.began = time.Now() })
	beats := time.Tick(Beat)
	w.beat(ctx)
	for ctx.Err() == nil {
		each(w.Status())
		select {
		case <-beats:
			w.beat(ctx)
		case result := <-w.counting: // not only at the next beat, since the verdict waits for the first count
			w.endCount(result)
			if result.Err == nil && w.lease.Reads() {
				w.publish(ctx)
			}
		case <-ctx.Done():
		}
	}
	w.stopCount()
}

// beat takes one command of the store, unless the reader changes.
func (w *Watch) beat(ctx context.Context) {
	w.lease.Beat()
	if w.lease.Looks() {
		w.look(ctx)
	}
	if w.lease.Reads() && w.count(ctx) {
		w.publish(ctx)
	}
	switch s := w.Status(); {
	case w.lease.Reads():
	case s.isUnconfirmed() && s.Err == nil: // the reader's next count may be two beats away, so a new process counts once for itself
		w.startCount(ctx)
	default: // another has been faster
		w.stopCount()
	}
}

// count counts, and reports whether all is well. A long reading goes on in the background, so that the reader stays one.
func (w *Watch) count(ctx context.Context) (ok bool) {
	w.startCount(ctx)
	wait := Beat / 2
	if w.lease.Looks() { // until it has taken the entry, others may begin to read, too
		wait = Beat / 10
	}
	select {
	case <-time.After(wait):
		return w.Status().Err == nil // it may only be slow to fail again
	case result := <-w.counting:
		w.endCount(result)
		return result.Err == nil
	}
}

func (w *Watch) endCount(result Status) {
	w.counting = nil
	if result.Err != nil {
		w.update(func(s *Status) { s.Err = result.Err })
		w.lease.Failed(result.IsDenied())
		return
	}
	w.take(result.Count, result.At)
}

// startCount begins a count, unless one is running.
func (w *Watch) startCount(ctx context.Context) {
	if w.counting != nil {
		return
	}
	if w.resumeAt != nil {
		w.source.Resume(*w.resumeAt)
		w.resumeAt = nil
	}
	counting := make(chan Status, 1)
	ctx, cancel := context.WithCancel(ctx)
	w.counting, w.cancel = counting, cancel
	go func() {
		defer cancel()
		result := Status{At: time.Now()}
		result.Count, result.Err = w.source.Count(ctx)
		counting <- result
	}()
}

func (w *Watch) stopCount() {
	if w.counting != nil {
		w.cancel()
		<-w.counting
		w.counting = nil
	}
}

// take shows a count, unless a later one is known. It reports whether it has done so.
func (w *Watch) take(c Count, at time.Time) bool {
	if at.Before(w.Status().At) {
		return false
	}
	w.update(func(s *Status) { s.Count, s.At, s.Err = c, at, nil })
	return true
}
