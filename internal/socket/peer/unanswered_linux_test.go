package peer

import (
	"net"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/tap"
)

func TestIsUnanswered(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(t *testing.T, broker *net.TCPConn)
		want  bool
	}{
		"the program does not read": {func(*testing.T, *net.TCPConn) {}, false},
		"the machine is gone":       {func(t *testing.T, broker *net.TCPConn) { tap.Vanish(t, broker) }, true},
		"only our packets are dropped": {func(t *testing.T, broker *net.TCPConn) {
			tap.Vanish(t, broker)
			time.AfterFunc(50*time.Millisecond, func() { broker.Write([]byte("a response")) })
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ours, broker := pair(t)
			c.fault(t, broker)
			// The first probes of a closed window come faster than Linux answers them, so no moment may be left out.
			data, got := make([]byte, 32<<20), false
			for range 25 {
				ours.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
				if _, err := ours.Write(data); err == nil {
					t.Fatal("all data was taken")
				}
				got = IsUnanswered(ours)
				if got && !c.want {
					break
				}
			}
			if got != c.want {
				t.Errorf("got %v", got)
			}
		})
	}
}
