package relay

import (
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy/stats"
	"github.com/oncegate/oncegate/proxy/step"
)

// A session is counted before it begins to read. It is not idle in between, however long the proxy
// has been running.
func TestNewConnectionIsNotIdle(t *testing.T) {
	t.Parallel()
	s := &Session{cfg: &Config{MaxIdle: time.Minute}}
	if s.checkIdle(int64(time.Hour)) {
		t.Error("it is idle")
	}
}

// Another machine may vanish without a sign, so its connections keep their limit.
func TestOnlyLoopbackIsFreeOfTheIdleLimit(t *testing.T) {
	t.Parallel()
	cfg := &Config{Common: &step.Common{Stats: new(stats.Counters)}, MaxIdle: time.Minute, KeepIdleLoopback: true, Crowd: 5}
	for host, want := range map[string]bool{peer.Loopback: false, "192.0.2.1": true} {
		s := &Session{cfg: cfg, reads: 2, quiet: quiet{reads: 2}}
		s.client.Host = host
		if got := s.checkIdle(int64(time.Hour)); got != want {
			t.Errorf("a client on %s is idle: %t, want %t", host, got, want)
		}
	}
}
