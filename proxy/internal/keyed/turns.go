package keyed

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/keys"
)

// With a shared store, a batch may need a new claim before each of its turns. This file carries what one
// turn has found out over to the next. The store can't be relied on for that: it may be down by then, or
// may have lost what earlier turns have stored.

// recordsToClaim returns the batch's records, without the ids that are known to be stored.
func (kb *Batch) recordsToClaim() []keys.Record {
	if kb.Table == nil {
		return kb.Records
	}
	toClaim := slices.Clone(kb.Records)
	for i := range toClaim {
		if _, stored := kb.Table.Place(toClaim[i].Key); stored {
			toClaim[i].Key = keys.Key{}
		}
	}
	return toClaim
}

// addStored adds the ids that recordsToClaim has left out to the store's answers.
func (kb *Batch) addStored(held []keys.Held) {
	if kb.Table == nil {
		return
	}
	for i, r := range kb.Records {
		if at, stored := kb.Table.Place(r.Key); stored {
			held[i] = keys.Held{Stored: true, Place: at}
		}
	}
}

// dropUnstoredIDs takes the id from each record that is not known to be stored, and returns their number.
// It is for a claim that has failed. All these records must be written, since any may be pending in the new slot.
func (kb *Batch) dropUnstoredIDs(held []keys.Held) (dropped int) {
	for i := range kb.Records {
		if !held[i].Stored && kb.Records[i].Key != (keys.Key{}) {
			kb.dropID(i)
			dropped++
		}
	}
	return dropped
}

// dropID lets record i be written like one without an id.
func (kb *Batch) dropID(i int) {
	kb.Records[i].Key = keys.Key{}
	kb.Records[i].Fine = keys.Fine{}
}

// keyless lists the records of a batch that have no keys.Key. The core gives them a temporary one for the
// turn in which they are written.
type keyless struct {
	recordKeys []keys.Row // as in Content
	indexes    []int
}

// note lists these records, unless that was done before.
func (all *keyless) note(kb *Batch) {
	if all.indexes != nil {
		return
	}
	for i := range kb.Records {
		if kb.Records[i].Key == (keys.Key{}) {
			all.indexes = append(all.indexes, i)
		}
	}
}

// reset takes the temporary key from each record that the turn has not stored, since the store must not be
// asked for it. That record is written later. If it is a tombstone, it would delete the values that follow it
// in the batch, so those are written again, too.
func (all *keyless) reset(k *Keys, kb *Batch) {
	if len(all.indexes) == 0 || kb.Verdict.Claim == nil || !kb.Verdict.Claim.Over() {
		return
	}
	stored := k.StoredRecords(kb)
	if stored == nil {
		stored = make([]bool, len(kb.Records))
	}
	for _, i := range all.indexes {
		if !stored[i] {
			kb.Records[i].Key = keys.Key{}
		}
	}
	deletedLater := make(map[uint64]bool)
	for i, row := range all.recordKeys {
		switch {
		case row.Key == 0:
		case row.Deletes && !stored[i]:
			deletedLater[row.Key] = true
		case stored[i] && deletedLater[row.Key]:
			kb.dropID(i)
			all.indexes = append(all.indexes, i)
		}
	}
}
