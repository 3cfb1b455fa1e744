package keys

import "slices"

// A slot of a client's producer id may be claimed for a joined batch, which is made of several of the
// client's batches. After a kill, the client retries those one by one. If the slot holds any batch of the right
// size, the broker treats the first retry as a duplicate. So the slot may only be filled with the leading records
// of the joined batch. A caller that has other records writes the whole joined batch instead. That is safe, since
// the joined batch could still arrive anyway. If a broker refuses its records, the slot is not used any more.

// joined is a batch as its caller has it, and the indexes of the records that are claimed.
type joined struct {
	batch []byte
	write []int
}

// KeepJoined keeps a copy of the joined batch for which the verdict has made a new claim. The copy is
// dropped when the claim ends.
func (v *Verdict) KeepJoined(batch []byte) {
	if producer := v.Claim.reused; producer != nil && producer.hasPending {
		producer.joined = joined{slices.Clone(batch), v.Write}
	}
}

// Joined returns a batch, and the indexes of its records that must be written instead of v.Write. It
// returns nil if v.Write can be written. The caller must not change the result.
func (v *Verdict) Joined(batch []Record) (other []byte, write []int) {
	c := v.Claim
	if c.reused == nil || c.over || len(v.Write) >= len(c.records) {
		return nil, nil
	}
	for rank, i := range v.Write {
		if batch[i].Key != c.records[rank].Key {
			return c.reused.joined.batch, c.reused.joined.write
		}
	}
	return nil, nil
}
