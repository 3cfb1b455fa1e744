// Package topics keeps programs working that were written for an earlier release. The code and its
// documentation are in proxy/internal/produce/topics.
//
// Deprecated: this is a part of the proxy's implementation. Use package proxy.
package topics

import (
	"github.com/oncegate/oncegate/proxy/internal/produce/topics"
)

type (
	Clock     = topics.Clock
	Cursor    = topics.Cursor
	Log       = topics.Log
	Partition = topics.Partition
	Table     = topics.Table
)

const (
	UnknownClock = topics.UnknownClock
	Producers    = topics.CreateTime
	Brokers      = topics.LogAppendTime
)

func New() *Table { return topics.New() }
