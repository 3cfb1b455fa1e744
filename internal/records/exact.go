package records

import (
	"github.com/cespare/xxhash/v2"

	"github.com/oncegate/oncegate/dedup/keys"
)

// MakeExact adds the rest of the digest to each Sum in all. The Sum stays the same.
//
// The digest need not withstand an attack: a client that makes two contents with one digest loses only
// its record.
func (b *Batch) MakeExact(all []keys.Record) {
	for i := range all {
		if r := &b.records[i]; all[i].Sum != 0 {
			all[i].Sum, all[i].Fine = keys.Exact(xxhash.Sum64(r.content[:r.headers]))
		}
	}
}
