package relay

import (
	"testing"
	"time"
)

// A session is counted before it begins to read. It is not idle in between, however long the proxy
// has been running.
func TestNewConnectionIsNotIdle(t *testing.T) {
	t.Parallel()
	s := &Session{cfg: &Config{MaxIdle: time.Minute}}
	if s.isIdle(int64(time.Hour)) {
		t.Error("it is idle")
	}
}
