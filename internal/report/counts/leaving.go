package counts

import (
	"maps"
	"time"
)

// A client that gives up on its writes closes the connection, and tries again over another. It gets no error from Kafka or
// Oncegate, and its messages may even be stored. But its program sees them fail. This file counts that as failed writes.

const (
	// leavingFailsAfter is how long a client that keeps leaving must have had no success.
	leavingFailsAfter = 30 * time.Second
	// comesBackWithin is more than libraries wait before they connect again.
	comesBackWithin = 15 * time.Second
	// minWait tells a client that gives up from a program that exits right after its write, and wants no answer.
	minWait = 50 * time.Millisecond
)

// unanswered describes a client's writes to a partition since its last success.
type unanswered struct {
	since time.Time // when the first was given up; that may have been in an outage, long before the others
	// The client has kept leaving connections from leftAt on. If it goes on, it leaves the next before until.
	leftAt, until time.Time
}

// Leave records that a client has closed a connection at f.Last, after it had waited f.Attempt for the answer to a write. That is
// a failure if it keeps doing so.
func (all *Failures) Leave(to Target, f Failure) {
	if f.Attempt < minWait {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	u, hasRoom := all.noteUnanswered(to, f.Last)
	if !hasRoom {
		return
	}
	if f.Last.After(u.until) {
		u.leftAt = f.Last
	}
	if until := f.Last.Add(comesBackWithin + 2*f.Attempt); until.After(u.until) {
		u.until = until
	}
	// A program that ends may close several connections. Only a later write shows that it has come back.
	hasComeBack := f.Last.Add(-f.Attempt).After(u.leftAt)
	if hasComeBack && f.Last.Sub(u.since) >= leavingFailsAfter {
		f.Left = true
		all.fail(to, f)
	}
}

// noteUnanswered returns the entry for a write that was given up now. The caller holds mu.
func (all *Failures) noteUnanswered(to Target, now time.Time) (u *unanswered, hasRoom bool) {
	if u = all.unanswered[to]; u != nil || len(all.unanswered) == maxFailures {
		return u, u != nil
	}
	if all.unanswered == nil {
		all.unanswered = make(map[Target]*unanswered)
	}
	u = &unanswered{since: now, until: now.Add(-1)}
	all.unanswered[to] = u
	if !all.AwaitsDelivery(to) {
		all.listAwaiting()
	}
	return u, true
}

// AwaitsDelivery reports whether a client's successes must be passed to Deliver. It takes no lock, so other clients pay nothing.
func (all *Failures) AwaitsDelivery(client Target) bool {
	awaiting := all.awaiting.Load()
	return awaiting != nil && (*awaiting)[client.clientOnly()]
}

// listAwaiting makes a new list for AwaitsDelivery. The caller holds mu.
func (all *Failures) listAwaiting() {
	awaiting := make(map[Target]bool)
	for to := range all.unanswered {
		awaiting[to.clientOnly()] = true
	}
	all.awaiting.Store(&awaiting)
}

// Deliver records a success that its client is there to get. That undoes Leave.
func (all *Failures) Deliver(to Target) {
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.unanswered, to)
	if all.known[to].Left {
		all.end(to)
	}
}

// sweepUnanswered ends the failures of the clients that have not come back, and later forgets them. The caller holds mu.
func (all *Failures) sweepUnanswered(now time.Time) {
	maps.DeleteFunc(all.unanswered, func(to Target, u *unanswered) bool {
		if now.After(u.until) && all.known[to].Left {
			all.end(to)
		}
		return now.Sub(u.until) > maxPause
	})
	all.listAwaiting()
}
