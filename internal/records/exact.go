package records

import (
	"github.com/cespare/xxhash/v2"

	"github.com/oncegate/oncegate/dedup/keys"
)

// MakeExact adds the rest of the digest to each Sum in all. The Sum stays the same.
//
// The digest need not resist an attack. A client that creates a collision loses only its own record.
func (b *Batch) MakeExact(all []keys.Record) {
	for i := range all {
		if r := &b.records[i]; all[i].Sum != 0 {
			all[i].Sum, all[i].Fine = keys.Exact(xxhash.Sum64(r.content[:r.headers]))
		}
	}
}
