package keyed

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/keys"
)

// A batch may be written in turns, with a claim before each. The store may have lost what earlier turns have
// stored. And with Config.Forward, the records of a claim that fails are all written. So a claim leaves those out.

// toClaim returns the records whose keys the store is asked for. The others have no key there.
func (k *Keys) toClaim(kb *Batch) []keys.Record {
	if kb.Table == nil {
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
	if kb.Table == nil {
		return
	}
	for i, r := range kb.Records {
		if at, stored := kb.Table.Place(r.Key); stored {
			held[i] = keys.Held{Stored: true, Place: at}
		}
	}
}

// Unsettled returns the keys that are written for the batch's verdict. It returns nil once it is known what
// their slot holds.
func (kb *Batch) Unsettled(k *Keys) map[keys.Key]bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if kb.Verdict.Claim.Over() {
		return nil
	}
	written := make(map[keys.Key]bool)
	for _, i := range kb.Verdict.Write {
		written[kb.Records[i].Key] = true
	}
	return written
}
