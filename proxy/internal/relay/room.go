package relay

import (
	"time"

	"github.com/oncegate/oncegate/proxy/internal/budget"
)

// Answers that carry addresses are held in memory until the client has taken them. The memory
// for them is limited. If there is no room, an answer waits. A client that reads nothing is
// disconnected if others wait for its room.
const (
	// These answers get 1/roomShare of the memory budget, on top of it.
	roomShare = 4
	heldFor   = 5 * time.Second
	// fewBytes is the size of the largest answer that needs no room. So the metadata of some
	// hundred partitions never waits.
	fewBytes = 32 << 10
)

// NewRoom returns Config.Room for a memory budget of so many bytes.
func NewRoom(memoryBudget int64) *budget.Budget { return budget.New(memoryBudget / roomShare) }

// waitForRoom waits for the room that an answer of size bytes and its rewritten copy need.
// Small answers need none.
func (a *answers) waitForRoom(size int) (taken int64, err error) {
	if size <= fewBytes {
		return 0, nil
	}
	room := a.s.cfg.Room
	taken = min(2*int64(size), room.Size())
	if room.TryAcquire(taken, nil) {
		return taken, nil
	}
	a.flushHeld() // an answer goroutine that waits must hold no room itself
	a.s.awaitsRoom.Store(true)
	defer a.s.awaitsRoom.Store(false)
	return taken, room.Acquire(a.s.client.Ctx, taken, nil, nil)
}

// noteRoom records that an answer has arrived that takes room.
func (a *answers) noteRoom(taken int64) {
	if taken > 0 && a.held == 0 {
		a.s.heldSince.Store(a.s.cfg.Clock.Now())
	}
	a.held += taken
}

// flushHeld writes the gathered answers, and gives their room back.
func (a *answers) flushHeld() {
	a.s.out.flush()
	if a.held > 0 {
		a.s.cfg.Room.Release(a.held, nil)
		a.held = 0
		a.s.heldSince.Store(0)
	}
}

// readsNothing reports whether the client has left large answers unread for too long.
func (s *Session) readsNothing(now int64) bool {
	since := s.heldSince.Load()
	return since > 0 && now-since > int64(heldFor)
}
