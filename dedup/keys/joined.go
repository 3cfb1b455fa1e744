package keys

import "slices"

// A borrowed slot may be claimed for a batch that is joined from several of its producer's. After a kill
// these come apart, and the broker takes any batch of the right size in the slot for the first one. So the
// slot may only be filled with the first of its records. Whoever has others writes the joined batch instead.
// That is safe, since it could still arrive by itself. If a broker refuses its records, the slot is given up.

// joined is a batch as its caller has it, and the indexes of the records that are claimed.
type joined struct {
	batch []byte
	write []int
}

// KeepJoined keeps a copy of the joined batch for which the verdict has made a new claim, until that is over.
func (v *Verdict) KeepJoined(batch []byte) {
	if l := v.Claim.loan; l != nil && l.busy {
		l.joined = joined{slices.Clone(batch), v.Write}
	}
}

// Joined returns a batch of which some records must be written in place of those in v.Write. It returns
// nil if there is no need for that. The result must not be changed.
func (v *Verdict) Joined(batch []Record) (other []byte, write []int) {
	c := v.Claim
	if c.loan == nil || c.over || len(v.Write) >= len(c.records) {
		return nil, nil
	}
	for rank, i := range v.Write {
		if batch[i].Key != c.records[rank].Key {
			return c.loan.joined.batch, c.loan.joined.write
		}
	}
	return nil, nil
}
