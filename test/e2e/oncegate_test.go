package e2e

import (
	"testing"

	"github.com/oncegate/oncegate/test/kit/gate"
)

// oncegate is an Oncegate process that keeps its ports over restarts.
type oncegate struct{ *gate.Gate }

// startOncegate runs the binary in front of upstream until the test ends. It advertises the
// host advertise to clients, where fault proxies may listen.
func startOncegate(t *testing.T, upstream []string, advertise string, env ...string) *oncegate {
	t.Helper()
	return &oncegate{gate.Start(t, binary, upstream, advertise, env...)}
}

// answered returns how many retries Oncegate answered itself.
func (o *oncegate) answered(t *testing.T) int {
	return o.Metric(t, `oncegate_batches_total{result="duplicate"}`)
}

// resent returns how many requests Oncegate sent to a broker again.
func (o *oncegate) resent(t *testing.T) int { return o.Metric(t, "oncegate_upstream_resends_total") }

// binary is the path of Oncegate's binary. It is built once for the package, with the race
// detector.
var binary string
