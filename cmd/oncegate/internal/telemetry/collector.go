package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"
)

// collector reads the proxy's counters when Prometheus asks for them.
type collector struct{ *Server }

// Describe sends the names of all metrics.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for i := range metrics {
		ch <- metrics[i].desc()
	}
}

// Collect sends the values of all metrics.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	now := reading{
		version:    c.version,
		openOf:     c.openOf,
		upstream:   c.cluster.Err(),
		stats:      c.proxy.Stats(),
		messages:   messagesOf(c.proxy),
		windows:    c.proxy.WindowStats(),
		openCopies: c.proxy.OpenCopies(),
		inFlight:   c.proxy.InFlight(),
		idle:       c.proxy.IdleStats(),
		ids:        c.proxy.IDStats(),
		rules:      c.proxy.RuleStates(),
		lookups:    c.lookups.all(),
	}
	now.notices, now.needsAttention = c.status.currentNotices()
	now.batchesInFlight, now.unresolved = c.proxy.BatchesInFlight(), c.proxy.UnresolvedCopies()
	now.budgetUsed, now.budget = c.proxy.Budget()
	now.journalBytes, now.journalPending, now.journalErrors = c.proxy.JournalStats()
	now.journalErrors += now.ids.Errors
	for i := range metrics {
		m := &metrics[i]
		d := m.desc()
		if m.kind == histogram {
			count, sum, buckets := m.distribution(&now)
			ch <- prometheus.MustNewConstHistogram(d, count, sum, buckets)
			continue
		}
		kind := prometheus.GaugeValue
		if m.kind == counter {
			kind = prometheus.CounterValue
		}
		m.values(&now, func(v float64, labels ...string) {
			ch <- prometheus.MustNewConstMetric(d, kind, v, labels...)
		})
	}
}
