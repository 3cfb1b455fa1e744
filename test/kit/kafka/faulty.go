package kafka

import (
	"fmt"
	"testing"

	"github.com/oncegate/oncegate/internal/socket/faults"
)

// Break runs a fault proxy before the FAULTY listener of each broker until the test ends. Tests
// that do this with the same cluster take turns.
func (c *Cluster) Break(tb testing.TB, plan *faults.Plan) (proxies []*faults.Proxy) {
	tb.Helper()
	c.broken.Lock()
	tb.Cleanup(c.broken.Unlock)
	for _, b := range c.brokers {
		proxies = append(proxies, Break(tb, b.Port(Faulty), plan))
	}
	return proxies
}

// Break runs a fault proxy until the test ends. It listens on a port of FaultyHost and
// forwards to the same port of 127.0.0.1.
func Break(tb testing.TB, port int, plan *faults.Plan) *faults.Proxy {
	tb.Helper()
	p, err := faults.Listen(fmt.Sprintf("%s:%d", FaultyHost, port), fmt.Sprintf("127.0.0.1:%d", port), plan)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(p.Close)
	return p
}
