package connections

import (
	"sync"
	"sync/atomic"
)

// rollCall finds out whether all of a client's connections to one broker still bring requests.
type rollCall struct {
	round   atomic.Uint64
	missing atomic.Int64 // how many connections have not answered in this round

	mu          sync.Mutex // for all changes
	connections int64
}

// Member is one connection of a client. Only its own goroutine may use it.
type Member struct {
	*Writer
	broker   any
	call     *rollCall
	answered uint64 // the last round in which it has answered
}

// join adds a connection. It is new, so the current round does not wait for it.
func (c *rollCall) join(w *Writer, broker any) *Member {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.connections++
	return &Member{Writer: w, broker: broker, call: c, answered: c.round.Load()}
}

// leave removes the connection, and reports whether it was the last one to its broker.
func (m *Member) leave() (wasLast bool) {
	m.call.mu.Lock()
	defer m.call.mu.Unlock()
	m.answer()
	m.call.connections--
	return m.call.connections == 0
}

// CallOthers begins a roll call of the client's connections to the same broker.
func (m *Member) CallOthers() {
	m.call.mu.Lock()
	defer m.call.mu.Unlock()
	m.answered = m.call.round.Add(1)
	m.call.missing.Store(m.call.connections - 1)
}

// Answer records that the connection has brought a request. Usually there is no new roll call, and it takes no lock.
func (m *Member) Answer() {
	if m.answered == m.call.round.Load() {
		return
	}
	m.call.mu.Lock()
	defer m.call.mu.Unlock()
	m.answer()
}

func (m *Member) answer() {
	if round := m.call.round.Load(); m.answered != round {
		m.answered = round
		m.call.missing.Add(-1)
	}
}

// HaveAllAnswered reports whether each connection has answered the last roll call, or has ended.
func (m *Member) HaveAllAnswered() bool { return m.call.missing.Load() == 0 }
