// Package writers keeps programs working that were written for an earlier release. The code and its
// documentation are in proxy/internal/retries/connections.
//
// Deprecated: this is a part of the proxy's implementation. Use package proxy.
package writers

import (
	"github.com/oncegate/oncegate/proxy/internal/retries/connections"
)

type (
	Table  = connections.Table
	Writer = connections.Writer
)

const MostPartitions = connections.MaxPartitions
