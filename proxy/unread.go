package proxy

import "time"

// Answers that carry addresses are held in memory until the client has taken them. The memory
// for them is limited. If there is no room, an answer waits. A client that reads nothing is
// disconnected if others wait for its room.
const (
	// These answers get 1/unreadShare of the memory budget, on top of it.
	unreadShare = 4
	unreadFor   = 5 * time.Second
	// fewBytes is the size of the largest answer that needs no room. So the metadata of some
	// hundred partitions never waits.
	fewBytes = 32 << 10
)

// waitForRoom waits for the room that an answer of size bytes and its rewritten copy need.
// Small answers need none.
func (s *answers) waitForRoom(size int) (taken int64, err error) {
	if size <= fewBytes {
		return 0, nil
	}
	room := s.proxy.unread
	taken = min(2*int64(size), room.Size())
	if room.TryAcquire(taken, nil) {
		return taken, nil
	}
	s.flushHeld() // an answer goroutine that waits must hold no room itself
	s.awaitsRoom.Store(true)
	defer s.awaitsRoom.Store(false)
	return taken, room.Acquire(s.ctx, taken, nil, nil)
}

// noteRoom records that an answer has arrived that takes room.
func (s *answers) noteRoom(taken int64) {
	if taken > 0 && s.held == 0 {
		s.heldSince.Store(s.proxy.now())
	}
	s.held += taken
}

// flushHeld writes the gathered answers, and gives their room back.
func (s *answers) flushHeld() {
	s.flushClient()
	if s.held > 0 {
		s.proxy.unread.Release(s.held, nil)
		s.held = 0
		s.heldSince.Store(0)
	}
}

// readsNothing reports whether the client has left large answers unread for too long.
func (s *session) readsNothing(now int64) bool {
	since := s.heldSince.Load()
	return since > 0 && now-since > int64(unreadFor)
}
