package proxy

import (
	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/proxy/stats"
)

// The names in this file keep programs working that were written for an earlier release.

type (
	// Stats is the old name of stats.Counters.
	//
	// Deprecated: use stats.Counters.
	Stats = stats.Counters
	// ClientStats is the old name of stats.Clients.
	//
	// Deprecated: use stats.Clients.
	ClientStats = stats.Clients
	// ClientCounts is the old name of stats.ClientCounts.
	//
	// Deprecated: use stats.ClientCounts.
	ClientCounts = stats.ClientCounts
	// Latencies is the old name of stats.Latencies.
	//
	// Deprecated: use stats.Latencies.
	Latencies = stats.Latencies
	// WindowStats is the old name of dedup.Stats.
	//
	// Deprecated: use dedup.Stats.
	WindowStats = dedup.Stats
)

// OtherClients is the old name of stats.OtherClients.
//
// Deprecated: use stats.OtherClients.
const OtherClients = stats.OtherClients

// LatencyBounds is a copy of stats.LatencyBounds.
//
// Deprecated: use stats.LatencyBounds.
var LatencyBounds = stats.LatencyBounds
