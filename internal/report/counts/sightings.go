package counts

import (
	"sync"
	"sync/atomic"
	"time"
)

// Sightings records when the cause of each listed notice was last seen. The zero value is ready for use.
type Sightings struct {
	mu    sync.Mutex
	known map[Concern]*Sighting
}

// Of returns the sighting of a concern. It is kept for good, so the caller must limit their number.
func (all *Sightings) Of(c Concern) *Sighting {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.known == nil {
		all.known = make(map[Concern]*Sighting)
	}
	if all.known[c] == nil {
		all.known[c] = new(Sighting)
	}
	return all.known[c]
}

// Sighting says when the cause of a notice was last seen.
type Sighting struct {
	last        atomic.Int64 // in nanoseconds since 1970
	ruleChanged atomic.Bool
}

// See records that the cause was seen.
func (s *Sighting) See(at time.Time) {
	s.last.Store(at.UnixNano())
	s.ruleChanged.Store(false)
}

// NoteRuleChange records that the notice's topic has got another rule.
func (s *Sighting) NoteRuleChange() { s.ruleChanged.Store(true) }

// Last returns when the cause was last seen, and whether the topic's rule has changed since.
func (s *Sighting) Last() (at time.Time, ruleChanged bool) {
	return time.Unix(0, s.last.Load()), s.ruleChanged.Load()
}
