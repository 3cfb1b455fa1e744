package relay

import (
	"errors"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/peer"
)

// A broker takes one request of a connection after the other, and drops the rest when it can't write an
// answer. So of a client that has closed its connection, it stores only one or two more requests. A program
// that has got errors for the others sends them again, and Oncegate must not store them either.
//
// But Oncegate takes time of its own. A program that exits without waiting may leave requests here that the
// broker would have stored long before. So the rest is dropped only if the broker is late: then Kafka alone would
// not have got to it. No request that is dropped has had an answer.

// lateAfter is more than the way to a broker and back takes.
const lateAfter = time.Second

// isLate reports whether what began at a time of Clock.Now has taken too long. 0 stands for nothing.
func isLate(began, now int64) bool { return began > 0 && now-began >= int64(lateAfter) }

// holdsUpProducer reports whether the broker is late for a producer, and would be without Oncegate, too.
func (s *Session) holdsUpProducer(now int64) bool {
	s.mu.Lock()
	var late, ownWait bool
	if s.pending.size > 0 {
		oldest := s.pending.at(0)
		late = isLate(oldest.forwarded, now) && s.awaitsProduce()
		ownWait = oldest.AcksRaised || oldest.reply == replyAsked && oldest.key == int16(kmsg.Produce) || s.cfg.Dialer.Emulates()
	}
	withoutAcks := s.up.renewal.withoutAcks
	s.mu.Unlock()
	switch {
	case withoutAcks: // such a client counts on all that it has sent
		return false
	case late && !ownWait:
		return true
	case late || isLate(s.deciding.Load(), now): // Oncegate may wait for replicas, or for something of its own
		return s.client.Endpoint.Hangs(s.client.Ctx)
	}
	return false
}

// watchLate abandons the session if its client has gone while its broker is late.
func (s *Session) watchLate(now int64) {
	if s.client.Abandoned.Load() || !s.holdsUpProducer(now) {
		return
	}
	s.out.lookForEnd(now, false)
	if !s.client.Ended.Load() {
		return
	}
	taken, closed := s.out.takenAfterEnd()
	if closed {
		s.abandon(taken)
	}
}

// beforeLateAnswer is watchLate for an answer that has just come. It would let the client's backlog go on.
func (s *Session) beforeLateAnswer(now int64) {
	s.out.lookForEnd(now, true)
	if s.client.Gone.Load() {
		s.out.clientEnds(s.out.arrived())
		s.watchLate(now)
	}
}

// takenAfterEnd returns how many requests a broker would still take from a client that has ended. Like a broker, it
// finds that out by writing. closed is false if the client has closed only its own half, and still reads.
func (o *outbox) takenAfterEnd() (requests int, closed bool) {
	if !o.mu.TryLock() {
		return 0, false
	}
	defer o.mu.Unlock()
	if !o.probed {
		o.probed = true
		o.s.socket.SetWriteDeadline(time.Now().Add(BacklogAfter))
		_, err := o.s.socket.Write([]byte{0}) // the beginning of an answer's length
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return 1, true
		}
	}
	return 2, peer.Refuses(o.s.socket, BacklogAfter) // the first answer is written, and only the second fails
}

// abandon lets the broker take only so many more Produce requests. If more are on their way, only the end of
// the connection stops them. Otherwise it stays open, since the answers tell what is stored.
func (s *Session) abandon(taken int) {
	s.mu.Lock()
	if s.client.Abandoned.Swap(true) {
		s.mu.Unlock()
		return
	}
	s.allowed = taken
	for i := range s.pending.size {
		if s.pending.at(i).reply == replyProduce {
			s.allowed--
		}
	}
	up, tooMany := s.up.conn, s.allowed < 0
	s.mu.Unlock()
	s.client.Log().Debug("a client has closed its connection while its broker is late; the rest of its requests is dropped")
	switch {
	case !tooMany || up == nil:
	case taken == 1:
		peer.Reset(up)
	default:
		peer.Cut(up)
	}
}

// isDropped reports whether a broker would not have got to the client's next Produce request. mu must not be held.
func (s *Session) isDropped(joined bool) bool {
	if !s.client.Abandoned.Load() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return joined || s.allowed <= 0
}
