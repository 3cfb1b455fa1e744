package dial

import (
	"context"
	"net"
	"net/netip"
	"testing"

	"github.com/oncegate/oncegate/test/kit/wait"
)

// A pinned IP address is used only while the name has it.
func TestPin(t *testing.T) {
	t.Parallel()
	const addr = "localhost:9092"
	for to, want := range map[string]string{"127.0.0.1:9092": "127.0.0.1:9092", "127.0.0.9:9092": "", "127.0.0.1:9093": ""} {
		var got string
		d := New(Config{DialTimeout: wait.Limit, Network: func(_ context.Context, addr string) (net.Conn, error) {
			got = addr
			return nil, net.ErrClosed
		}})
		d.Dial(Pin(t.Context(), addr, netip.MustParseAddrPort(to)), addr)
		if got != want {
			t.Errorf("pinned to %s, the connection goes to %q", to, got)
		}
	}
}
