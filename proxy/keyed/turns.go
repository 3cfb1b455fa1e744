package keyed

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/keys"
)

// A batch may be written in turns, with a claim before each. With Config.Forward, the records of a
// claim that fails are all written. So a claim must leave out those that earlier turns have stored.

// toClaim returns the records whose keys the store is asked for. The others have no key there.
func (k *Keys) toClaim(kb *Batch) []keys.Record {
	if !k.Forward || kb.Table == nil {
		return kb.Records
	}
	some := slices.Clone(kb.Records)
	for i := range some {
		if _, stored := kb.Table.Place(some[i].Key); stored {
			some[i].Key = keys.Key{}
		}
	}
	return some
}

// recall adds the answers for the records that toClaim has left out.
func (k *Keys) recall(kb *Batch, held []keys.Held) {
	if !k.Forward || kb.Table == nil {
		return
	}
	for i, r := range kb.Records {
		if at, stored := kb.Table.Place(r.Key); stored {
			held[i] = keys.Held{Stored: true, Place: at}
		}
	}
}
