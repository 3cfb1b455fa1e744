// Package writers keeps programs working that were written for an earlier release. The code and its
// documentation are in proxy/internal/retries/writers.
//
// Deprecated: this is a part of the proxy's implementation. Use package proxy.
package writers

import (
	"github.com/oncegate/oncegate/proxy/internal/retries/writers"
)

type (
	Table  = writers.Table
	Writer = writers.Writer
)

const MostPartitions = writers.MaxPartitions
