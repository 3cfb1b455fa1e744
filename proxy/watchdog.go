package proxy

import (
	"maps"
	"slices"
)

// silence is the time since which an upstream connection has sent nothing.
type silence struct {
	heard int64 // the session's heard when it was last checked
	since int64
}

// lookAfterSessions does what each session needs from time to time. It closes connections that are
// idle or hold others up, and frees the memory of answered requests.
func (p *Proxy) lookAfterSessions() {
	scarce, crowded := p.budget.IsScarce(), p.unread.IsAwaited()
	p.mu.Lock()
	all := slices.SortedFunc(maps.Keys(p.sessions), oldestFirst)
	p.mu.Unlock()
	now := p.now()
	for _, s := range all {
		s.watchBroker(now, scarce)
		s.watchClient(now, crowded)
		s.watchIntake(now)
	}
}

// watchBroker closes an upstream connection that has been silent for longer than GiveUp, if its
// client has gone, or if others wait for its memory. A half-open connection never breaks by itself.
//
// While the client waits, Oncegate waits, too. The broker may be slow, or may throttle the client,
// and only the client knows how long that may take.
func (s *session) watchBroker(now int64, scarce bool) {
	limit := now - int64(s.proxy.cfg.GiveUp)
	s.mu.Lock()
	ending := s.isFinished() // only the end of the connection is missing; see endRequests
	if s.heard != s.silence.heard || s.pending.size == 0 && !ending || s.awaitsRoom.Load() {
		s.silence = silence{s.heard, now}
	}
	silent := s.silence.since < limit
	old := s.pending.size > 0 && s.pending.at(0).since < limit
	over, crowds := s.inputDone, scarce && silent && s.holdsMemory(limit)
	owes := ending || old && (over || s.pending.at(0).answeredAtOnce())
	up := s.up.conn
	s.mu.Unlock()
	if !silent {
		return
	}
	s.lookForEnd(now, false)
	switch {
	case crowds && (!owes || s.gaveUp.Load()):
		// A client that reads no answers must not hold memory that others wait for. Closing its
		// upstream connection doesn't end such a session.
		s.kill()
	case owes && (over || crowds || s.out.gone.Load()) && up != nil && s.gaveUp.CompareAndSwap(false, true):
		up.Close()
	}
}

// holdsMemory reports whether a request from before the given time holds memory of the budget;
// mu is held.
func (s *session) holdsMemory(before int64) bool {
	for i := range s.pending.size {
		if p := s.pending.at(i); p.cost > 0 && p.since < before {
			return true
		}
	}
	return false
}

// watchClient closes a client's connection that is idle. If others wait for the room that its
// answers take (crowded), it also closes one that reads nothing.
func (s *session) watchClient(now int64, crowded bool) {
	s.mu.Lock()
	idle, told := s.isIdle(now), s.out.told.size
	s.mu.Unlock()
	switch {
	case crowded && s.readsNothing(now):
		s.kill()
	case idle && s.idledOut: // it was stopped before, but does not read its answers
		s.kill()
	case idle:
		s.log().Debug("closed an idle client connection")
		s.idledOut = true
		s.reader.in.Stop() // requests that have arrived are still handled
	case s.isAstray():
		s.reader.in.Stop()
	}
	if told > 0 {
		s.forgetArrived()
	}
}
