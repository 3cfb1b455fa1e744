package relay

import (
	"time"

	"github.com/oncegate/oncegate/proxy/conn/budget"
)

// Responses that carry addresses are held in memory until the client has read them. This memory, called
// room here, is limited. If there is no room, a response waits. A client that reads nothing is
// disconnected if others wait for its room.
const (
	// These responses get 1/roomShare of the memory budget, on top of it.
	roomShare   = 4
	maxHoldTime = 5 * time.Second
	// maxSmallResponse is the size of the largest response that needs no room. So the metadata of a few
	// hundred partitions never waits.
	maxSmallResponse = 32 << 10
)

// NewRoom returns Config.Room for a memory budget of the given size.
func NewRoom(memoryBudget int64) *budget.Budget { return budget.New(memoryBudget / roomShare) }

// waitForRoom waits for the room that a response of size bytes and its rewritten copy need.
// Small responses need none.
func (r *responseReader) waitForRoom(size int) (taken int64, err error) {
	if size <= maxSmallResponse {
		return 0, nil
	}
	room := r.s.cfg.Room
	taken = min(2*int64(size), room.Size())
	if room.TryAcquire(taken, nil) {
		return taken, nil
	}
	r.flushHeld() // a response goroutine that waits must hold no room itself
	r.s.awaitsRoom.Store(true)
	defer r.s.awaitsRoom.Store(false)
	return taken, room.Acquire(r.s.client.Ctx, taken, nil, nil)
}

// noteRoom records that a response has arrived that takes room.
func (r *responseReader) noteRoom(taken int64) {
	if taken > 0 && r.held == 0 {
		r.s.heldSince.Store(r.s.cfg.Clock.Now())
	}
	r.held += taken
}

// flushHeld writes the buffered responses, and gives their room back.
func (r *responseReader) flushHeld() {
	r.s.out.flush()
	if r.held > 0 {
		r.s.cfg.Room.Release(r.held, nil)
		r.held = 0
		r.s.heldSince.Store(0)
	}
}

// readsNothing reports whether the client has left large responses unread for too long.
func (s *Session) readsNothing(now int64) bool {
	since := s.heldSince.Load()
	return since > 0 && now-since > int64(maxHoldTime)
}
