package relay

import (
	"net"
	"time"

	"github.com/oncegate/oncegate/internal/socket/peer"
)

// Watch must be called once a second. It closes connections that are idle or block others, and frees the
// memory of answered requests. budgetAwaited says whether other sessions wait for Config.Budget, and
// roomAwaited says the same for Config.Room.
func (s *Session) Watch(now int64, budgetAwaited, roomAwaited bool) {
	s.watchBroker(now, budgetAwaited)
	s.watchClient(now, roomAwaited)
	s.client.NoteIfLeftForStore()
	s.pipe.Writers().Watch(now)
	s.pipe.NoteBacklog(s.pipe.HasStamped() && s.mayHideClose())
	s.pace.Watch(s.socket, now)
}

// silence records since when an upstream connection has sent nothing.
type silence struct {
	responseCount int64 // the session's responseCount at the last check
	since         int64
}

// watchBroker closes an upstream connection that has been silent for longer than GiveUp, if its
// client has gone, or if others wait for its memory. A half-open connection never breaks by itself.
//
// While the client waits, Oncegate waits, too. The broker may be slow, or may throttle the client,
// and only the client knows how long that may take.
func (s *Session) watchBroker(now int64, budgetAwaited bool) {
	limit := now - int64(s.pipe.Writers().Patience())
	if budgetAwaited {
		limit = now - int64(s.cfg.GiveUp)
	}
	s.mu.Lock()
	ending := s.isFinished() // only the end of the connection is missing; see peer.EndRequests
	// If a slow store's work for a batch were given up, the client's retry would cause it again.
	waitsElsewhere := s.awaitsRoom.Load() || s.client.WaitsForStore()
	if s.responseCount != s.silence.responseCount || s.pending.size == 0 && !ending || waitsElsewhere {
		s.silence = silence{s.responseCount, now}
	}
	silent := s.silence.since < limit
	old := s.pending.size > 0 && s.pending.at(0).Since < limit
	inputDone := s.inputDone
	blocksOthers := budgetAwaited && silent && s.holdsMemory(limit)
	isOverdue := ending || (old && (inputDone || s.pending.at(0).answeredAtOnce()))
	up, isDetached := s.up.conn, s.up.isDetached
	s.mu.Unlock()
	if !silent {
		return
	}
	s.out.checkForDisconnect(now, false)
	switch {
	case blocksOthers && (!isOverdue || s.up.gaveUp.Load()):
		// A client that reads no responses must not hold memory that others wait for. Closing its
		// upstream connection doesn't end such a session.
		s.Kill()
	case isOverdue && (up != nil || isDetached) && (inputDone || blocksOthers || s.client.Disconnected.Load()):
		hadGivenUp := s.up.gaveUp.Swap(true)
		switch {
		case hadGivenUp:
		case isDetached:
			s.cfg.Stats.GaveUp.Add(1)
			s.Kill()
		case s.client.Disconnected.Load() && !peer.IsUnanswered(up):
			leaveToKernel(up)
		default:
			up.Close()
		}
	}
}

// leaveToKernel closes the connection to a broker that stands still. The kernel of a program that has exited would deliver its
// request once the broker goes on. So ours gets a moment to take the rest of a write that waits.
func leaveToKernel(up net.Conn) {
	const moment = 100 * time.Millisecond
	peer.DeliverAtEnd(up)
	peer.TakeAll(up)
	time.AfterFunc(moment, func() { up.Close() })
}

// holdsMemory reports whether a request that came before the given time holds memory of the budget;
// mu is held.
func (s *Session) holdsMemory(before int64) bool {
	for i := range s.pending.size {
		if p := s.pending.at(i); p.cost > 0 && p.Since < before {
			return true
		}
	}
	return false
}

// watchClient closes a client's connection that is idle. If roomAwaited is set, it also closes a connection
// whose client leaves large responses unread.
func (s *Session) watchClient(now int64, roomAwaited bool) {
	s.mu.Lock()
	idle, unconfirmed := s.checkIdle(now), s.out.unconfirmed.size
	s.mu.Unlock()
	switch {
	case roomAwaited && s.readsNothing(now):
		s.Kill()
	case idle && s.idledOut: // it was stopped before, but does not read its responses
		s.Kill()
	case idle:
		s.client.Log().Debug("closed an idle client connection")
		s.idledOut = true
		s.reader.in.Stop() // requests that have arrived are still handled
	case s.mustEnd():
		s.reader.in.Stop()
	}
	if unconfirmed > 0 {
		s.out.forgetArrived()
	}
}

// quiet records since when a client has sent no request and has waited for no response.
type quiet struct {
	reads int64 // the session's reads when it was last checked
	since int64
}

// checkIdle records whether a client was active since the last call, and reports whether it has been quiet for too long; mu
// is held.
//
// Some clients connect long before their first request, and never connect again. A broker waits for them as for any idle
// client. But a flood of such connections must not lock others out, so they get less time once many are open.
//
// Some clients also never connect again after a pause, and their brokers may allow a longer one than MaxIdle. On loopback,
// the kernel ends the connection of a client that has died. So there, it may stay until connections run short.
func (s *Session) checkIdle(now int64) bool {
	if s.reads == 0 || s.reads != s.quiet.reads || s.pending.size > 0 || s.serving {
		s.quiet = quiet{s.reads, now}
	}
	limit := s.cfg.MaxIdle
	switch {
	case s.reads == 1 && (!s.cfg.AwaitFirstRequest || s.isCrowded()):
		limit = min(limit, s.cfg.FrameTimeout)
	case s.cfg.KeepIdleLoopback && s.client.Host == peer.Loopback && !s.isCrowded():
		return false
	}
	return limit > 0 && now-s.quiet.since > int64(limit)
}

// isCrowded reports whether connections run short.
func (s *Session) isCrowded() bool { return s.cfg.Stats.Connections.Load() >= s.cfg.Crowd }

// mustEnd reports whether the session may lead to another broker than its client thinks. The client then has to connect again.
func (s *Session) mustEnd() bool {
	if e := s.client.Endpoint; e.IsSpare() { // it leads to any broker, which will do only until the brokers are known
		return s.cfg.Listeners.HasClosed(e)
	}
	if !s.hasStaleMetadata() {
		return false
	}
	// With acks=0, a broker closes the connection itself if it refuses a batch. Closing a working
	// connection could lose records.
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.up.lastIsAcks0
}

// hasStaleMetadata reports whether the client seems to take the session's port for that of another broker.
func (s *Session) hasStaleMetadata() bool {
	return !s.redirected && s.cfg.Listeners.IsStuck(s.client.Digest(), s.socket, s.client.Link)
}
