package writer

import (
	"math"
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// This file keeps a client's order when it moves to another connection.

// QueueBehind makes a writer wait for the client's older connection to another broker. All that has arrived there for the
// partition goes first. The two writers have different producer ids, so no broker would keep their order. Only the goroutine
// that reads the requests may call it.
func (s *Set) QueueBehind(w *Writer, older *Set) {
	if s.client.SASLPassthrough.Load() { // the older connection can't follow the leader, so its batches will fail
		return
	}
	older.conn.Lock()
	cutoff := older.conn.Cutoff()
	other := older.writers[w.Partition]
	count := older.addedBy(w.Partition, cutoff)
	isClear := older.hasAnswered(w.Partition, count)
	waitsForUs := other != nil && slices.Contains(other.queuedBehind, s)
	older.wanted = cutoff
	older.conn.Wake()
	older.conn.Unlock()
	if isClear || waitsForUs {
		return
	}
	s.conn.Lock()
	defer s.conn.Unlock()
	if w.busyAt >= 0 { // both connections write all the time, so they are two programs
		return
	}
	w.queuedBehind = append(w.queuedBehind, older)
	s.background(func() {
		s.awaitOlder(w.Partition, older, cutoff, count)
		s.change(func() {
			at := slices.Index(w.queuedBehind, older)
			w.queuedBehind = slices.Delete(w.queuedBehind, at, at+1)
			s.setReady(w)
		})
	})
}

// IsWanted reports whether another connection waits for the current request; see QueueBehind. The lock is held.
func (s *Set) IsWanted() bool { return !s.conn.HasPassed(s.wanted) }

// awaitOlder waits until another set has answered the parts for a partition that had arrived at cutoff, but no longer
// than GiveUp. count is the result of addedBy.
func (s *Set) awaitOlder(at topics.Partition, older *Set, cutoff step.Cutoff, count uint64) {
	deadline := time.Now().Add(s.cfg.GiveUp)
	for pause := time.Millisecond; time.Now().Before(deadline); pause = backoff.NextLook(pause) {
		select {
		case <-time.After(pause):
		case <-s.ctx.Done():
			return
		}
		older.Hurry(at, true) // the client has moved to another broker
		older.conn.Lock()
		if count == unknownCount {
			count = older.addedBy(at, cutoff)
		}
		w, isDone := older.writers[at], older.closed || older.hasAnswered(at, count)
		// If both began to wait at the same moment, the newer connection goes on waiting.
		isCycle := w != nil && slices.Contains(w.queuedBehind, s) && s.client.Link < older.client.Link
		older.conn.Unlock()
		if isDone || isCycle {
			return
		}
	}
}

const unknownCount = math.MaxUint64

// addedBy returns how many parts a partition has got, or unknownCount if requests before a cutoff are still to come. The lock
// is held.
func (s *Set) addedBy(at topics.Partition, cutoff step.Cutoff) uint64 {
	switch w := s.writers[at]; {
	case !s.conn.HasPassed(cutoff):
		return unknownCount
	case w == nil:
		return 0
	default:
		return w.added
	}
}

// hasAnswered reports whether so many parts of a partition are done. The lock is held.
func (s *Set) hasAnswered(at topics.Partition, count uint64) bool {
	w := s.writers[at]
	return count != unknownCount && (w == nil || w.answered >= count)
}

// AwaitReading waits until another connection has queued the requests that have arrived there, but no longer than GiveUp.
// It does not wait if others wait for the current request. It reports whether they are queued. Only the goroutine that reads the
// requests may call it.
func (s *Set) AwaitReading(older *Set) bool {
	older.conn.Lock()
	cutoff := older.conn.Cutoff()
	if older.client.Disconnected.Load() { // more may be on its way from the client's kernel
		cutoff.Bytes = math.MaxInt64
	}
	older.awaited = cutoff
	older.conn.Unlock()
	deadline := time.Now().Add(s.cfg.GiveUp)
	for pause := time.Millisecond; !older.conn.HasPassed(cutoff) && time.Now().Before(deadline); pause = backoff.NextLook(pause) {
		older.conn.Wake()
		s.conn.Lock()
		holdsOthers := s.IsWanted() || s.IsAwaited()
		s.conn.Unlock()
		if holdsOthers || s.client.Ctx.Err() != nil {
			break
		}
		_ = s.conn.Wait(nil, time.After(pause))
	}
	return older.conn.HasPassed(cutoff)
}

// AwaitClosed is AwaitReading for a connection that its client has closed. Thousands of those can wait in line, so it does not poll.
// Only a wait for a newer connection can close a circle, so only that ends when another connection waits here.
func (s *Set) AwaitClosed(other *Set, deadline time.Time) bool {
	other.conn.Lock()
	other.awaited = other.conn.Cutoff()
	other.awaited.Bytes = math.MaxInt64 // more may be on its way from the client's kernel
	other.conn.Unlock()
	other.conn.Wake()
	for other.IsReading() {
		s.conn.Lock()
		holdsOthers := s.IsWanted() || s.IsAwaited() && other.client.Link > s.client.Link
		s.conn.Unlock()
		if holdsOthers || s.conn.Wait(other.conn.ReadingEnded(), time.After(time.Until(deadline))) != nil {
			break
		}
	}
	return !other.IsReading()
}

// IsReading reports whether the connection may still queue requests. Any goroutine may call it, and it takes no lock.
func (s *Set) IsReading() bool {
	select {
	case <-s.conn.ReadingEnded():
		return false
	default:
		return true
	}
}

// IsAwaited reports whether another connection is in AwaitReading or AwaitClosed for the current request. The lock is held.
func (s *Set) IsAwaited() bool { return !s.conn.HasPassed(s.awaited) }

// Carrying returns the writer for a target of another connection, if it has parts with acks=0. known is that connection's
// table of topics. The lock is held.
func (s *Set) Carrying(to Target, known *topics.Table) *Writer {
	w := s.writers[to.Partition]
	if w == nil || w.acks0Parts == 0 || s.closed || s.isAbandoned {
		return nil
	}
	if w.Version != to.Version || s.client.Topics != known {
		return nil
	}
	s.readsAhead = true
	return w
}

// TakesMore reports whether the set takes a part of another connection now. The lock is held.
func (s *Set) TakesMore() bool { return s.hasRoom() && !s.awaitsEnd }
