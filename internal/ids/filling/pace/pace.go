// Package pace decides when a topic is looked at, and which topic goes first. A rule's pattern may match thousands of topics, of
// which a process writes a few. It is a core without I/O. Times are in milliseconds.
package pace

const (
	// IdleAfter is how long nothing must happen to a topic before it is idle.
	IdleAfter = 60_000
	// IdlePause is the time between two looks at an idle topic.
	IdlePause = 30_000
)

// Activity says whether a topic is idle, as far as this process knows. If that is wrong, the process that writes or reads the
// topic knows better, and follows it.
type Activity struct {
	at   int64
	ends int64 // the sum of the logs' ends
}

// Note records that something has happened, such as a write. It reports whether the topic was idle.
func (a *Activity) Note(now int64) (wasIdle bool) {
	wasIdle = a.IsIdle(now)
	a.at = now
	return wasIdle
}

// NoteEnds records the sum of the offsets at which the topic's logs end.
func (a *Activity) NoteEnds(ends, now int64) {
	if ends != a.ends {
		a.at, a.ends = now, ends
	}
}

// IsIdle reports whether nothing has happened for a while.
func (a *Activity) IsIdle(now int64) bool { return now-a.at >= IdleAfter }

// IdleSightingPause is refill.Terms.SightingPause for an idle topic. A few sightings still lie in each window.
func IdleSightingPause(window int64) int64 { return min(window/4, 600_000) }

// Stopwatch measures for how long at least one of its users has been running.
type Stopwatch struct {
	users   int
	elapsed int64 // up to the time at
	at      int64
}

// Start adds a user.
func (s *Stopwatch) Start(now int64) {
	s.elapsed, s.at = s.Read(now), now
	s.users++
}

// Stop removes a user.
func (s *Stopwatch) Stop(now int64) {
	s.elapsed, s.at = s.Read(now), now
	s.users--
}

// IsRunning reports whether it has a user.
func (s *Stopwatch) IsRunning() bool { return s.users > 0 }

// Read returns the measured time.
func (s *Stopwatch) Read(now int64) int64 {
	if s.IsRunning() {
		return s.elapsed + now - s.at
	}
	return s.elapsed
}
