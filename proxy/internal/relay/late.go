package relay

import (
	"errors"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/peer"
)

// A broker handles the requests of a connection one after the other, and drops the rest when it can't write
// a response. So after a client has closed its connection, the broker stores only one or two more requests.
// The client's program gets errors for the others and sends them again, so Oncegate must not store them either.
//
// But Oncegate itself adds delay. A program that exits without waiting may leave requests here that the broker
// would have stored long before. So the rest is dropped only if the broker is late: then Kafka alone would not
// have reached those requests either. A dropped request has never been answered.

// lateAfter is longer than a normal round trip to a broker.
const lateAfter = time.Second

// isLate reports whether lateAfter has passed since began, a time of Clock.Now. It returns false if began is 0.
func isLate(began, now int64) bool { return began > 0 && now-began >= int64(lateAfter) }

// holdsUpProducer reports whether a producer waits for a late broker, and would also wait without Oncegate.
func (s *Session) holdsUpProducer(now int64) bool {
	s.mu.Lock()
	var late, ownWait bool
	if s.pending.size > 0 {
		oldest := s.pending.at(0)
		late = isLate(oldest.forwarded, now) && s.awaitsProduce()
		ownWait = oldest.AcksRaised || oldest.handling == handleInternal && oldest.key == int16(kmsg.Produce) || s.cfg.Dialer.Emulates()
	}
	usesAcks0 := s.up.renewal.usesAcks0
	s.mu.Unlock()
	switch {
	case usesAcks0: // a client with acks=0 expects that all it has sent is stored
		return false
	case late && !ownWait:
		return true
	case late || isLate(s.deciding.Load(), now): // the delay may come from raised acks, or from Oncegate's own work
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

// beforeLateResponse calls watchLate when a late response has just come. It must run before that response is
// handled, since the client's backlog would be forwarded afterwards.
func (s *Session) beforeLateResponse(now int64) {
	s.out.lookForEnd(now, true)
	if s.client.Gone.Load() {
		s.out.recordDisconnect(s.out.arrived())
		s.watchLate(now)
	}
}

// takenAfterEnd returns how many requests a broker would still accept from a client that has disconnected. Like
// a broker, it finds that out by writing. closed is false if the client has only half-closed, and still reads.
func (o *outbox) takenAfterEnd() (requests int, closed bool) {
	if !o.mu.TryLock() {
		return 0, false
	}
	defer o.mu.Unlock()
	if !o.probed {
		o.probed = true
		o.s.socket.SetWriteDeadline(time.Now().Add(BacklogAfter))
		_, err := o.s.socket.Write([]byte{0}) // the beginning of a response's length
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return 1, true
		}
	}
	return 2, peer.Refuses(o.s.socket, BacklogAfter) // the first response is written, and only the second fails
}

// abandon limits the Produce requests that the broker may still get to taken. If more are in flight already, only
// closing the upstream connection stops them. Otherwise it stays open, since the responses say what is stored.
func (s *Session) abandon(taken int) {
	s.mu.Lock()
	if s.client.Abandoned.Swap(true) {
		s.mu.Unlock()
		return
	}
	s.allowed = taken
	for i := range s.pending.size {
		if s.pending.at(i).handling == handleProduce {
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

// isDropped reports whether the client's next Produce request must be dropped, since a broker would not have
// reached it. mu must not be held.
func (s *Session) isDropped(joined bool) bool {
	if !s.client.Abandoned.Load() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return joined || s.allowed <= 0
}
