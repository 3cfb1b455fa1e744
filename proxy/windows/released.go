// Package windows keeps programs working that were written for an earlier release. The code and its
// documentation are in proxy/internal/track/windows.
//
// Deprecated: this is a part of the proxy's implementation. Use package proxy.
package windows

import (
	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/proxy/internal/track/windows"
)

type (
	Batch = windows.Batch
	Table = windows.Table
)

func New(opts dedup.Options, wake func(dedup.Link)) *Table { return windows.New(opts, wake) }
