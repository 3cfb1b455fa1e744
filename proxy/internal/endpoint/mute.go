package endpoint

import (
	"sync"
	"time"
)

// Breaker tells whether a broker leaves InitProducerId without an answer: it closes the connection,
// or is silent until Oncegate does. Its clients would otherwise connect again for ever, and never
// write anything.
type Breaker struct {
	mu    sync.Mutex
	times int       // in a row
	last  time.Time // when it was noticed
}

const (
	MuteAfter = 3
	// muteFor is how long such a broker is not asked again.
	muteFor = 10 * time.Minute
)

// Note records whether the broker has answered. Connections that break together count once.
func (m *Breaker) Note(asked time.Time, answered bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case answered:
		m.times = 0
	case asked.After(m.last):
		m.times++
		m.last = time.Now()
	}
}

// Is reports whether the broker should not be asked just now.
func (m *Breaker) Is() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.times >= MuteAfter && time.Since(m.last) < muteFor
}
