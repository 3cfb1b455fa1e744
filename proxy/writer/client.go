package writer

import (
	"slices"
	"time"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/report/notices"
	"github.com/oncegate/oncegate/proxy/report/roster"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// This file is about the client: it may have to wait, and it may go.

// await waits until isDone returns true, which is called under the lock. Only the goroutine that reads the requests
// may call it. It fails if the connection ends.
func (s *Set) await(isDone func() bool) error {
	for {
		s.conn.Lock()
		done := isDone()
		s.isWatched = !done
		s.conn.Unlock()
		if done {
			return nil
		}
		if err := s.conn.Wait(nil, nil); err != nil {
			return err
		}
	}
}

// A connection's parts that wait may take so many bytes. Beyond that, no request is read. The rest of a backlog waits at the
// client, as it does without Oncegate. The higher limit is for a Kafka that is far away. A carrier has it, too, since
// requests that wait in several sockets have no order. So has a connection with acks=0 once a partition has lacked a leader.
const (
	maxWaitingNear = 256 << 10
	maxWaitingFar  = 4 << 20
)

// AwaitRoom waits until the set may take another request. It takes any for which another connection of the client waits; see
// QueueBehind. Otherwise two connections could wait for each other.
func (s *Set) AwaitRoom() error {
	if !s.IsUsed() {
		return nil
	}
	return s.await(func() bool {
		s.sweep()
		return s.hasRoom() || s.IsWanted() || s.IsAwaited()
	})
}

// AwaitStalled is AwaitRoom for a request that has taken no memory yet. It waits only while a job is stalled.
func (s *Set) AwaitStalled() (waited time.Duration, err error) {
	if s.stalledJobs.Load() == 0 {
		return 0, nil
	}
	began := time.Now()
	err = s.await(func() bool { return s.stalledJobs.Load() == 0 || s.IsWanted() || s.IsAwaited() })
	return time.Since(began), err
}

// hasRoom reports whether the parts that wait are below their limit, and no job is stalled.
func (s *Set) hasRoom() bool {
	if s.stalledJobs.Load() > 0 {
		return false
	}
	return s.waitingBytes < maxWaitingNear || (s.isFar || s.readsAhead) && s.waitingBytes < maxWaitingFar
}

// stopIfTooLate stops a writer if a shutdown has no time for another batch, and reports whether it has. A batch that is in
// flight at the deadline may be stored, and its client would send it again through another Oncegate. So the parts that wait
// get a retriable error, unless their client never retries.
func (s *Set) stopIfTooLate(w *Writer, now int64) bool {
	if !s.cfg.Draining.Load() || s.gone || w.acks0Parts > 0 {
		return false
	}
	wait := int64(w.core.InFlight()+1) * max(w.core.RoundTrip(), w.silence(now))
	if !s.conn.HasNoTimeFor(time.Duration(wait)) {
		return false
	}
	if len(w.core.Waiting()) == len(w.core.Parts()) {
		s.fail(w, step.Failure(wire.NotEnoughReplicas))
	}
	return true
}

// lag records since when each of a writer's batches has had to wait long.
type lag struct {
	since   int64
	batches int
}

// watchLag is called for the first part of each new batch. It raises a notice if the client stays behind. A single
// hang delays only a few batches.
func (s *Set) watchLag(w *Writer, p *Part, now int64) {
	if p.Request == nil || now-p.Request.Since < int64(silentAfter) {
		w.lag = lag{since: now}
		return
	}
	if w.lag.batches == 0 {
		w.lag.since = now
	}
	w.lag.batches++
	if w.lag.batches >= step.MinLagDelays && now-w.lag.since >= int64(step.LagNoticeAfter) && w.lag.batches%step.MinLagDelays == 0 {
		s.background(func() { s.client.NoticeOnce(notices.Notice{Kind: notice.ClientLags}) })
	}
}

// minSwept is how many writers a set may gain before sweep looks at them.
const minSwept = 1024

// sweep removes the writers that have stored nothing, and those of topics that are gone. Clients can name any number
// of partitions that don't exist.
func (s *Set) sweep() {
	if len(s.writers) < 2*s.swept+minSwept {
		return
	}
	for at, w := range s.writers {
		if w.added == w.answered && len(w.queuedBehind) == 0 && (w.stored == 0 || !s.client.Topics.InUse(at.Topic)) {
			if w.producer != nil && w.producer == s.producer {
				w.producer.forget()
			}
			if s.leftDoubts { // the partition's next writer would raise the epoch above theirs
				s.producer = nil
			}
			delete(s.writers, at)
		}
	}
	s.swept, s.last = len(s.writers), nil
}

// AwaitAnswers waits until all parts of a writer are done. w may be nil.
func (s *Set) AwaitAnswers(w *Writer) error {
	if w == nil {
		return nil
	}
	return s.awaitEnd(func() bool { return w.added == w.answered })
}

// AwaitAll waits until all parts are done.
func (s *Set) AwaitAll() error {
	if !s.IsUsed() {
		return nil
	}
	return s.awaitEnd(s.IsIdle)
}

// awaitEnd is await for the end of some writers' work. They take no parts of other connections meanwhile.
func (s *Set) awaitEnd(isDone func() bool) error {
	return s.await(func() bool {
		s.awaitsEnd = !isDone()
		return !s.awaitsEnd
	})
}

// IsIdle reports whether all parts are done. The lock is held.
func (s *Set) IsIdle() bool { return len(s.busy) == 0 && len(s.done) == 0 && !s.delivering }

// IsBusy reports whether a partition has parts that are not done. Only the goroutine that reads the requests may call it.
func (s *Set) IsBusy(at topics.Partition) bool {
	b := s.BacklogIn(at)
	return b.Added > b.Answered
}

// HasPart reports whether a part of a writer matches, and is not done. w may be nil. matches is called under the lock.
func (s *Set) HasPart(w *Writer, matches func(*Part) bool) bool {
	if w == nil {
		return false
	}
	s.conn.Lock()
	defer s.conn.Unlock()
	for _, p := range w.core.Parts() {
		if matches(p.Part) {
			return true
		}
	}
	return false
}

// Backlog says what a set still has to do in a partition.
type Backlog struct {
	Added, Answered uint64 // parts so far
	Unsent          bool   // some parts have never been sent, or have a client that uses acks=0
	Acks0           bool   // some parts have such a client
	IsQueuedBehind  bool   // the writer waits for another connection; see QueueBehind
	MayBeUnread     bool   // only from BacklogIn; see mayBeUnread
}

// BacklogIn returns what the set still has to do in a partition. Any goroutine may call it.
func (s *Set) BacklogIn(at topics.Partition) (b Backlog) {
	s.conn.Lock()
	defer s.conn.Unlock()
	if w := s.writers[at]; w != nil {
		b = w.Backlog()
		b.MayBeUnread = w.mayBeUnread(s.cfg.Clock.Now())
	}
	return b
}

// mayBeUnread reports whether a request on another connection could overtake a batch in flight. That is so if it was only just
// sent. And a broker reads a connection's next request only when it has answered the one before, which raised acks can delay.
func (w *Writer) mayBeUnread(now int64) bool {
	if w.core.InFlight() == 0 {
		return false
	}
	return !w.core.IsOverdue(now) || w.core.Parts()[0].Part.AcksRaised && w.sentOn != nil && len(w.sentOn.flights) > 1
}

// Backlog returns what the writer still has to do. The lock is held.
func (w *Writer) Backlog() Backlog {
	return Backlog{
		Added: w.added, Answered: w.answered, Unsent: len(w.core.Waiting()) > 0 || w.acks0Parts > 0,
		Acks0: w.acks0Parts > 0, IsQueuedBehind: len(w.queuedBehind) > 0,
	}
}

// ClientGone is called when the client has closed its connection. It returns the writers that have unanswered
// parts. The lock is held. Afterwards the caller must call Settle.
//
// Its backlog is written, however slow the broker is. Its program may have exited, and Kafka alone would store what it has
// received. Only the client's return ends that; see Hurry.
func (s *Set) ClientGone() (busy []*Writer) {
	s.gone = true
	now := s.cfg.Clock.Now()
	for _, w := range slices.Clone(s.busy) {
		s.allowRetries(w)
		// If Oncegate has raised acks, the silence may be its own fault.
		if w.acks0Parts == 0 && w.silence(now) >= int64(silentAfter) && !w.core.Parts()[0].Part.AcksRaised {
			s.hasGivenUp.Store(true)
		}
		// A client that has left a writer without a leader can't learn of a later success, and may send newer values
		// elsewhere.
		if w.troubleSince != 0 && w.acks0Parts == 0 && w.core.InFlight() == 0 {
			s.fail(w, lost)
		}
	}
	for _, w := range s.writers {
		if w.added > w.answered {
			busy = append(busy, w)
		}
		if w.failure != nil && !w.isSealed && s.conn.HasPassed(w.failure.arrived) {
			w.failure = nil
		}
	}
	return busy
}

// HasGivenUp reports whether the client has closed its connection because a broker was silent. Any goroutine may call it.
func (s *Set) HasGivenUp() bool { return s.hasGivenUp.Load() }

// Settle does what follows from ClientGone or HomeLost. The lock is not held.
func (s *Set) Settle() {
	if s.IsUsed() {
		s.change(func() {})
	}
}

// isStuck reports whether a writer's leader is overdue, or not reached yet. A job gets more time. If it were cut short, its ids
// would stay pending, and their retry would need several more round trips.
func (w *Writer) isStuck(now int64) bool {
	isOverdue := w.core.IsOverdue(now) || w.queuedFor(now) >= int64(silentAfter)
	if w.job != nil {
		isOverdue = w.silence(now) >= int64(silentAfter)
	}
	return isOverdue || w.isConnecting()
}

// Hurry is called while another connection of the client waits for a partition. If this connection is closed, and its
// writer is stuck, its parts fail. But a slow leader may still store them. So that needs a leader that is lost, or isRetry: the
// client has shown that it sends them again. Any goroutine may call it.
func (s *Set) Hurry(at topics.Partition, isRetry bool) {
	s.change(func() {
		s.awaitsEnd = s.awaitsEnd || s.gone
		w := s.writers[at]
		if w == nil || !s.gone || w.acks0Parts > 0 {
			return
		}
		if w.troubleSince != 0 || isRetry && w.isStuck(s.cfg.Clock.Now()) {
			s.abandon()
		}
	})
}

// abandon ends the client's connection. Close then fails all parts.
func (s *Set) abandon() { s.isAbandoned, s.mustGiveUp = true, true }

// Look calls f with each writer's row of the status page. Any goroutine may call it.
func (s *Set) Look(f func(roster.Line, roster.Entry)) {
	if !s.IsUsed() {
		return
	}
	s.conn.Lock()
	defer s.conn.Unlock()
	for at, w := range s.writers {
		e := roster.Entry{Stored: min(w.stored-w.skipped, dedup.MaxInFlight), InFlight: w.core.InFlight(), Used: s.cfg.Clock.At(w.used)}
		how := roster.ByStamp
		if w.hasRule {
			how = roster.ByID
		}
		if e.Stored+e.InFlight > 0 {
			f(roster.Line{Owner: s.client.Owner(), Topic: at.Topic, Partition: at.Index, How: how}, e)
		}
	}
}

// acks0Patience is how long libraries keep their messages if no broker can be reached.
const acks0Patience = 5 * time.Minute

// Patience returns how long the set's parts may wait for a leader. A client with acks=0 can't take them back, and with
// Kafka alone it would have kept them. Any goroutine may call it.
func (s *Set) Patience() time.Duration {
	if s.hasAcks0.Load() {
		return max(s.cfg.GiveUp, acks0Patience)
	}
	return s.cfg.GiveUp
}
