package telemetry

import (
	"sync"
	"time"

	"github.com/oncegate/oncegate/proxy/stats"
)

const (
	sampleEach = 5 * time.Second
	maxSamples = int(15*time.Minute/sampleEach) + 1
)

// sample is what the counters showed at one moment.
type sample struct {
	stopped, protected uint64
	timed              uint64                           // Produce requests whose latency was measured
	upTo               [len(stats.LatencyBounds)]uint64 // of these, how many were within each bound
}

func takeSample(s *stats.Counters) (now sample) {
	now.stopped = s.Messages.Stopped()
	now.protected = s.RecordsProtected.Load()
	now.timed, _, now.upTo = s.Added.Read()
	return now
}

// history keeps the samples of the last 15 minutes.
type history struct {
	mu      sync.Mutex
	samples []sample // the oldest first
}

func (h *history) add(s sample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.samples) == maxSamples {
		h.samples = h.samples[:copy(h.samples, h.samples[1:])]
	}
	h.samples = append(h.samples, s)
}

// read returns what happened in each step, and the latency since the oldest sample.
func (h *history) read(now sample) (History, *Latency) {
	h.mu.Lock()
	defer h.mu.Unlock()
	steps := History{
		StepSeconds:       int(sampleEach / time.Second),
		DuplicatesStopped: []uint64{},
		RecordsProtected:  []uint64{},
		Latency:           []*float64{},
	}
	for i := 1; i < len(h.samples); i++ {
		before, after := &h.samples[i-1], &h.samples[i]
		steps.DuplicatesStopped = append(steps.DuplicatesStopped, after.stopped-before.stopped)
		steps.RecordsProtected = append(steps.RecordsProtected, after.protected-before.protected)
		var median *float64
		if after.timed > before.timed {
			m := quantile(0.5, before, after)
			median = &m
		}
		steps.Latency = append(steps.Latency, median)
	}
	if len(h.samples) == 0 || now.timed == h.samples[0].timed {
		return steps, nil
	}
	return steps, &Latency{Median: quantile(0.5, &h.samples[0], &now), P99: quantile(0.99, &h.samples[0], &now)}
}

// quantile returns the q-quantile of the latency between two samples, in seconds. It computes
// the same as Prometheus' histogram_quantile, so that page and dashboard agree.
func quantile(q float64, before, after *sample) float64 {
	rank := q * float64(after.timed-before.timed)
	low, below := 0.0, 0.0
	for i, bound := range stats.LatencyBounds {
		n := float64(after.upTo[i] - before.upTo[i])
		if n >= rank && n > below {
			return low + (bound.Seconds()-low)*(rank-below)/(n-below)
		}
		low, below = bound.Seconds(), n
	}
	return low // beyond all bounds
}
