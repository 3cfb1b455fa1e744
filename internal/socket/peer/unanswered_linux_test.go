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
			// The first probes of a closed window come faster than Linux answers them.
			ours.SetWriteDeadline(time.Now().Add(2500 * time.Millisecond))
			if _, err := ours.Write(make([]byte, 32<<20)); err == nil {
				t.Fatal("all data was taken")
			}
			if got := IsUnanswered(ours); got != c.want {
				t.Errorf("got %v", got)
			}
		})
	}
}
