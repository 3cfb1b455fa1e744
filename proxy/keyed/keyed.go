// Package keyed has the settings and the statistics of idempotency keys, for package proxy.
//
// All other names are deprecated. They keep programs working that were written for an earlier release.
package keyed

import "github.com/oncegate/oncegate/proxy/internal/ids/idtable"

type (
	// Config says which topics have ids, and where the ids are kept.
	Config = idtable.Config
	// Rule says what makes the records of some topics unique.
	Rule = idtable.Rule
	// Stats says how many ids a proxy knows.
	Stats = idtable.Stats
	// RuleStats says how many ids of one rule a proxy knows.
	RuleStats = idtable.RuleStats
)
