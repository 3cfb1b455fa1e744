package relay

import (
	"net"
	"time"
)

// Unconfirmed returns how many successes the kernel has taken that are not known to have arrived.
func (s *Session) Unconfirmed() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n < s.out.unconfirmed.size && s.out.unconfirmed.at(n).upTo <= s.out.accepted.Load() {
		n++
	}
	return n
}

// KeptBatches returns for how many batches memory is kept. The caller must hold the lock of Client().Conn.
func (s *Session) KeptBatches() (n int) {
	for _, free := range s.free {
		n += cap(free.Batches)
	}
	return n
}

// EndsIn makes the authentication of the upstream connection end after d, as a broker may (KIP-368). It
// returns the connection.
func (s *Session) EndsIn(d time.Duration) net.Conn {
	s.up.mu.Lock()
	defer s.up.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.up.adopt(s.up.conn, time.Now().Add(d))
	return s.up.conn
}

// RenewalWaits reports whether the renewal that EndsIn has caused waits for an answer.
func (s *Session) RenewalWaits() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.up.renewal.quiet != nil
}

// AwaitRenewal waits until the renewal that EndsIn has caused is over.
func (s *Session) AwaitRenewal() { s.up.renewal.running.Wait() }

// Remembered returns how many bytes all sessions keep of answered requests.
func (c *Config) Remembered() int64 { return c.remembered.Load() }
