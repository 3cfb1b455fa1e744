package redisstore

import (
	"context"
	"errors"
	"syscall"
	"time"
)

// The pods of a fleet should find a restarted server together. One that comes later must first read what the others have
// written meanwhile, and behind their backlogs that takes many times as long as it was late. The client library would spread
// them over two seconds: after many failures it dials only once a second, and the next check of health comes up to a second later.

// redialPause is short, since a refused connection costs the server nothing.
const redialPause = 100 * time.Millisecond

// awaitRestart returns once the store's only server no longer refuses connections.
func (s *backend) awaitRestart(ctx context.Context) {
	down := s.down.Load()
	hasOthers := s.single == nil || s.cfg.Master != "" || s.isNode.Load() // another server may take over
	if down == nil || hasOthers || !errors.Is(*down, syscall.ECONNREFUSED) {
		return
	}
	checks := time.Tick(checkEach)
	for {
		select {
		case <-ctx.Done():
			return
		case <-checks: // the metric goes on rising, as in any other outage
			s.errors.Add(1)
		case <-time.After(redialPause):
		}
		if !s.refusesConnection(ctx) {
			return
		}
	}
}

func (s *backend) refusesConnection(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, s.timeout())
	defer cancel()
	conn, err := s.dial(ctx, "tcp", s.cfg.Addresses[0])
	if err == nil {
		conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}
