package listen_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/upstream"
)

// later does to the ports what the passing of some time does.
func later(r *Rig, d time.Duration) {
	r.Listeners.Sweep(time.Now().Add(d))
}

// With STATE_DIR, a sidecar opens only the ports that its clients may know.
func TestPortsAreRemembered(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	start := func(unused bool, brokers ...upstream.Broker) []int {
		var ports anyPorts
		up := upstream.Config{Brokers: []string{"127.0.0.1:1"}}
		dialer := upstream.NewDialer(up)
		cfg := proxy.Config{Dialer: dialer, Cluster: upstream.NewCluster(up, dialer), Listen: "127.0.0.1:0", MemoryBudget: 1 << 20, CacheBytes: 1 << 20, Log: zap.NewNop()}
		ports.configure(&cfg)
		p, err := proxy.Start(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer p.Shutdown(t.Context())
		p.RememberPorts(dir, unused)
		PartsOf(p).Listeners.Update(brokers)
		return ports.open()
	}
	few := []int{9093, 9094, 9095, 9096, 9190}
	Expect(t, "spares of a new sidecar", start(true), few)
	Expect(t, "spares after a start without clients", start(false), few)
	Expect(t, "ports", start(false, upstream.Broker{ID: 7}, upstream.Broker{ID: 101}), []int{9100, 9111})
	Expect(t, "spares after a restart", start(false), []int{9093, 9094, 9095, 9096, 9100, 9111, 9190})

	write := func(content string) {
		if err := os.WriteFile(filepath.Join(dir, "ports.json"), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(`{"9120":101,"22":7}`)
	Expect(t, "ports after another range", start(false, upstream.Broker{ID: 7}, upstream.Broker{ID: 101}), []int{9100, 9111, 9120})
	write(`{"91`)
	Expect(t, "spares with a damaged file", len(start(false)), usualCount-1)
}
