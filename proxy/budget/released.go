// Package budget keeps programs working that were written for an earlier release. The code and its
// documentation are in proxy/internal/conn/budget.
//
// Deprecated: this is a part of the proxy's implementation. Use package proxy.
package budget

import (
	"github.com/oncegate/oncegate/proxy/internal/conn/budget"
)

type (
	Budget = budget.Budget
	Share  = budget.Share
	Shares = budget.Shares
)

func New(size int64) *Budget { return budget.New(size) }
