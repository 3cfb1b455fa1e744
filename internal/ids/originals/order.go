package originals

import "github.com/oncegate/oncegate/dedup/ids"

// InLogOrder sorts the records of a batch by the offsets at which they were found. found has an entry for each record. It
// returns nil unless they fill the offsets from base on.
func InLogOrder(batch []ids.Record, found []Original, base int64) []ids.Record {
	ordered, isFilled := make([]ids.Record, len(batch)), make([]bool, len(batch))
	for i, o := range found {
		rank := o.Offset - base
		if !o.IsFound || rank < 0 || rank >= int64(len(batch)) || isFilled[rank] {
			return nil
		}
		ordered[rank], isFilled[rank] = batch[i], true
	}
	return ordered
}
