package main

import (
	"fmt"
	"io"
	"math"
)

// model is a cost model of Oncegate, made from measurements.
type model struct {
	half     line    // CPU time of a request, at half of the full load
	rest     float64 // bytes without any load
	pair     float64 // bytes for each idle connection and its upstream connection
	producer float64 // bytes for each producer and partition
}

// line is a cost that grows with a request's size, in microseconds.
type line struct{ request, perByte float64 }

func (l line) at(bytes float64) float64 { return l.request + l.perByte*bytes }

// fit returns the line with the smallest relative errors.
func fit(bytes, cost []float64) line {
	var w, wx, wy, wxx, wxy float64
	for i := range bytes {
		weight := 1 / (cost[i] * cost[i])
		w += weight
		wx += weight * bytes[i]
		wy += weight * cost[i]
		wxx += weight * bytes[i] * bytes[i]
		wxy += weight * bytes[i] * cost[i]
	}
	slope := (w*wxy - wx*wy) / (w*wxx - wx*wx)
	return line{request: (wy - slope*wx) / w, perByte: slope}
}

// modelled names the workloads that the model is made from.
const modelled = "sizes connections producers"

// modelOf returns the model for producers with idempotence.
func modelOf(all map[string]*lines) (model, error) {
	var m model
	sizes := all["sizes"]
	if len(sizes.sizes()) < 2 {
		return m, fmt.Errorf("a cost model needs at least two sizes")
	}
	var bytes, cost []float64
	for _, size := range sizes.sizes() {
		t := sizes.open(size)
		if c := t.median(t.index("track"), (*measurement).cpuPerRequest); c > 0 {
			bytes, cost = append(bytes, float64(size)), append(cost, c)
		}
	}
	m.half = fit(bytes, cost)

	for _, r := range all["connections"].memory {
		if r.Subject == "track" {
			m.pair = r.each()
		}
	}
	for _, r := range all["producers"].memory {
		if r.Subject == "track" {
			m.rest, m.producer = float64(r.Rest), r.each()
		}
	}
	return m, nil
}

// service is the load of one sidecar.
type service struct {
	requests   float64 // per second
	bytes      int     // of each
	pairs      int     // connections: clients × brokers
	partitions int     // producers × partitions of each
}

var services = []service{
	{requests: 10, bytes: 1 << 10, pairs: 4, partitions: 12},
	{requests: 100, bytes: 16 << 10, pairs: 12, partitions: 100},
	{requests: 1000, bytes: 16 << 10, pairs: 30, partitions: 1000},
	{requests: 10_000, bytes: 1 << 10, pairs: 100, partitions: 10_000},
	{requests: 1000, bytes: 100 << 10, pairs: 30, partitions: 1000},
	{requests: 500, bytes: 1 << 20, pairs: 30, partitions: 1000},
}

// inFlight is the number of requests in flight on one connection.
const inFlight = 5

// sizing prints the costs of the services by the model, and the resources to request from
// Kubernetes. These are twice the CPU time, for peaks, and one and a half times the memory,
// for garbage that is not collected yet.
func (m *model) sizing(out io.Writer) {
	fmt.Fprintln(out, "| requests/s | request size | connections | producers × partitions | CPU | memory | `requests.cpu` | `requests.memory` |\n|---|---|---|---|---|---|---|---|")
	for _, s := range services {
		cpu := s.requests * m.half.at(float64(s.bytes)) / 1e3 // in thousandths of a core
		memory := m.rest + float64(s.pairs)*(m.pair+inFlight*float64(s.bytes)) + float64(s.partitions)*m.producer
		fmt.Fprintf(out, "| %.0f | %s | %d | %d | %.1fm | %.0f MiB | %.0fm | %.0fMi |\n", s.requests, sizeName(s.bytes), s.pairs, s.partitions,
			cpu, memory/(1<<20), roundUp(2*cpu, 10), roundUp(1.5*memory/(1<<20), 16))
	}
}

func roundUp(v, unit float64) float64 { return math.Ceil(v/unit) * unit }

func writeSizing(out io.Writer, all map[string]*lines) error {
	m, err := modelOf(all)
	if err != nil {
		return err
	}
	m.sizing(out)
	return nil
}
