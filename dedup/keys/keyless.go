package keys

import "slices"

// A record without a key is written each time that it comes, and never into the slot of another batch. It must
// keep its place all the same: a tombstone that lands after the next value deletes that value. So a batch that
// meets a pending key is written in its order, in turns. First comes its head, the records before that key. Then
// the old slot gets its records, up to the next one without a key.
//
// A record without a key that is written in such a turn gets a key of its own, which nobody else has. So the
// batch's next turn finds it stored.

// standInKey returns the key for record i of a batch that is written into a slot. No slot is written twice
// by such turns, so the key is unique.
func standInKey(slot Slot, i int) Key {
	var topic uint64
	for n, b := range slot.Topic {
		topic ^= uint64(b) << (n % 8 * 8)
	}
	producer := scramble(scramble(topic^uint64(slot.Partition)<<16^uint64(uint16(slot.Epoch))) ^ uint64(slot.ProducerID))
	place := uint64(uint32(slot.First))<<32 | uint64(i)
	return Key{scramble(producer ^ place), producer | 1}
}

// scramble maps different numbers to different ones that look random.
func scramble(x uint64) uint64 {
	const odd = 0x9e3779b97f4a7c15
	x = (x ^ x>>32) * odd
	x = (x ^ x>>29) * odd
	return x ^ x>>32
}

func hasNoKey(r Record) bool { return r.Key == Key{} }

// submitInTurns is submit for a batch of which some keys are pending. c is the claim of the first one.
func (t *Table) submitInTurns(c *Claim, batch []Record, fresh Slot) Verdict {
	if !slices.ContainsFunc(batch, hasNoKey) {
		return t.fill(c, batch)
	}
	head := batch[:slices.IndexFunc(batch, func(r Record) bool { return t.pending.get(r.Key) != nil })]
	keyless := slices.ContainsFunc(head, hasNoKey)
	switch {
	case t.mine != nil && !t.mine.over && (keyless || c == t.mine):
		t.addToMine(batch)
		return t.fill(t.mine, batch)
	case !keyless || t.shared && t.settled: // then fresh is no longer new, and free keys are not claimed in the store
		return t.fill(c, batch)
	}
	for i := range head {
		if hasNoKey(head[i]) {
			head[i].Key = standInKey(fresh, i)
		}
	}
	v := t.claimAll(head, fresh, false)
	v.Last = false
	return v
}

// addToMine adds the records without a key to the claim that the batch has made in a shared store, up to the first
// record that needs another slot.
func (t *Table) addToMine(batch []Record) {
	for i := range batch {
		r := &batch[i]
		if hasNoKey(*r) {
			r.Key = standInKey(t.mine.Slot, i)
			t.mine.records = append(t.mine.records, *r)
			t.pending.set(r.Key, t.mine)
		}
		_, stored := t.find(r.Key)
		if !stored && t.pending.get(r.Key) != t.mine {
			return
		}
	}
}
