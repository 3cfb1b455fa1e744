package proxy

import (
	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/proxy/stats"
)

// These names keep programs working that were written for an earlier release.
type (
	// Stats is stats.Counters.
	Stats = stats.Counters
	// ClientStats is stats.Clients.
	ClientStats = stats.Clients
	// ClientCounts is stats.ClientCounts.
	ClientCounts = stats.ClientCounts
	// Latencies is stats.Latencies.
	Latencies = stats.Latencies
	// WindowStats is dedup.Stats.
	WindowStats = dedup.Stats
)

// OtherClients is stats.OtherClients.
const OtherClients = stats.OtherClients

// LatencyBounds is a copy of stats.LatencyBounds.
var LatencyBounds = stats.LatencyBounds
