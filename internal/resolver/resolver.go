package resolver

import "github.com/oncegate/oncegate/internal/produceerr"

// Resolver works on one task. It is a value without pointers, so it may be copied.
type Resolver struct {
	task       Task
	state      state
	mustRepeat bool // the batch was written in this task
	result     Result
}

// state says what the resolver waits for. A task passes the states in this order, and skips most.
type state uint8

const (
	locating       state = iota
	askingFollower       // the leader can't be reached
	tryingToRead
	readingOld
	joining
	appending
	readingBack
	readingEarlier // before From
	readingStored
	readingClosed
	readingOpen
	done
)

const unknownOffset = -1

// New begins a task.
func New(t Task) Resolver {
	r := Resolver{task: t, result: Result{Offset: unknownOffset, Answer: produceerr.Meaning{Offset: unknownOffset}, Untouched: t.Goal != ReadClosed}}
	switch t.Goal {
	case ReadTaken:
		r.state = readingBack
	case ReadStored:
		r.state = readingStored
	case ReadClosed:
		r.state = readingClosed
	case ReadOpen:
		r.state = readingOpen
	default:
		r.prepare(locating)
	}
	return r
}

// prepare goes on with the first state that the task needs before its write, from one on.
func (r *Resolver) prepare(from state) {
	t := &r.task
	switch {
	case from <= locating && t.Limited && t.Foreign:
		r.state = locating
	case from <= tryingToRead && t.Limited && !t.Sure:
		r.state = tryingToRead
	case from <= readingOld && t.Old:
		r.state = readingOld
	case from <= joining && t.Joins:
		r.state, r.result.Untouched = joining, false
	default:
		r.state, r.result.Untouched = appending, false
	}
}

// Next returns what the caller has to do. It changes nothing.
func (r *Resolver) Next() Step {
	find := Step{Kind: Find, From: r.task.From, Reach: Awaited}
	switch r.state {
	case locating:
		return Step{Kind: Locate}
	case tryingToRead:
		return Step{Kind: TryRead}
	case joining:
		return Step{Kind: Join}
	case appending:
		return Step{Kind: Append, Pause: r.mustRepeat}
	case done:
		return Step{Kind: Done}
	case readingOld:
		if !r.task.Emulated { // otherwise nothing stops a late copy, so it is waited for
			find.Reach = Written
		}
	case readingBack:
		if r.result.Answer.Outcome == produceerr.Stored {
			find.From = r.result.Answer.Offset
		}
	case readingEarlier:
		find.From = unknownOffset
	case askingFollower, readingClosed, readingOpen:
		find.Reach = Committed
	}
	return find
}

// Result returns how the task has ended. Next must have returned Done.
func (r *Resolver) Result() Result {
	r.expect(Done)
	return r.result
}

// Yes reports that the broker leads the partition, that the user may read, or that the caller is counted.
func (r *Resolver) Yes() {
	switch r.state {
	case locating, tryingToRead, joining:
		r.prepare(r.state + 1)
	default:
		panic("resolver: nothing was asked")
	}
}

// No is the opposite of Yes. It also reports that a search has found nothing.
func (r *Resolver) No() {
	t := &r.task
	switch r.state {
	case locating:
		r.state = askingFollower
	case askingFollower:
		r.unknown(Elsewhere)
	case tryingToRead:
		if !t.Whole || t.Old { // a write could only add a copy
			r.unknown(Unreadable)
			return
		}
		t.Sure = true
		r.prepare(joining)
	case readingOld:
		r.prepare(joining)
	case joining: // a release that does not count its writers may have filled the slot
		r.state = readingClosed
	case readingBack:
		if t.ReusesClientID && r.result.Answer.Taken {
			r.state = readingEarlier
			return
		}
		r.unknown(NotShown) // the broker also counts batches that can vanish with their leader
	case readingEarlier, readingStored, readingClosed:
		r.end(Empty, unknownOffset)
	case readingOpen:
		r.unknown(NotShown)
	default:
		panic("resolver: nothing was asked")
	}
}

// Saw reports that a search has found the slot's batch at an offset.
func (r *Resolver) Saw(offset int64) {
	r.expect(Find)
	r.end(Holds, offset)
}

// Answered reports the broker's answer to the batch, and returns its meaning. a.Resent says that the step has
// sent the batch more than once. a.Slot is ignored.
func (r *Resolver) Answered(resp produceerr.Response) produceerr.Meaning {
	r.expect(Append)
	t := &r.task
	resp.Resent, resp.Slot = resp.Resent || t.Resent || r.mustRepeat, t.Slot
	m := produceerr.Of(resp)
	r.result.Answer = m
	isFull := m.Outcome == produceerr.Stored || m.Taken
	switch {
	case m.Outcome == produceerr.Deleted:
		r.end(Empty, unknownOffset)
	case m.Outcome == produceerr.Stored && t.Sure:
		r.end(Stored, m.Offset)
	case isFull && t.Goal == Write:
		r.unknown(Full)
	case isFull: // Kafka acknowledges equal sequences without comparing the records
		r.state = readingBack
	case t.Repeat == UntilLeader && m.Cause == produceerr.NotLeader, t.Repeat == UntilFinal && m.Retry != produceerr.Never:
		r.mustRepeat = true
	case t.Coalesced && m.Cause == produceerr.Records: // Kafka may refuse what it has stored before
		r.state = readingClosed
	case m.Outcome == produceerr.Refused:
		r.end(Refused, unknownOffset)
	default:
		r.unknown(Erred)
	}
	return m
}

// Failed reports that a step got an error. why is Failure, Unreadable or Elsewhere.
func (r *Resolver) Failed(why Why) {
	isReading := r.Next().Kind == Find
	switch {
	case r.state == done:
		panic("resolver: the task has ended")
	case r.state == appending && r.task.Repeat != Once:
		r.mustRepeat = true
	case r.state == askingFollower && why != Unreadable:
		r.unknown(Elsewhere)
	case r.state == readingOld && why == Unreadable: // a duplicate is better than a loss
		r.prepare(joining)
	case r.state == readingClosed && (why == Unreadable || why == Elsewhere && r.task.Limited): // the count of writers must do
		r.end(Empty, unknownOffset)
	case isReading && why == Unreadable:
		r.unknown(Unreadable)
	default:
		r.unknown(Failure)
	}
}

// GiveUp ends a task whose batch would be written again.
func (r *Resolver) GiveUp() {
	r.expect(Append)
	r.unknown(Failure)
}

func (r *Resolver) end(outcome Outcome, offset int64) {
	r.state, r.result.Outcome, r.result.Offset = done, outcome, offset
}

func (r *Resolver) unknown(why Why) {
	r.result.Why = why
	r.end(Unknown, unknownOffset)
}

func (r *Resolver) expect(kind Kind) {
	if r.Next().Kind != kind {
		panic("resolver: the event does not belong to the step")
	}
}
