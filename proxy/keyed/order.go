package keyed

import "github.com/oncegate/oncegate/dedup/keys"

// Check looks at the sequence of a client with a producer id.
func (k *Keys) Check(kb *Batch, now uint32) keys.Standing {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.began[kb.Producer] == nil {
		k.began[kb.Producer] = kb.Rule
	}
	return k.order.Check(kb.Producer, kb.Epoch, kb.First, now)
}

// Resumes is keys.Order.Resumes under the lock.
func (k *Keys) Resumes(kb *Batch, link uint64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.order.Resumes(kb.Producer, kb.Epoch, kb.First, link)
}

// FirstRule returns the rule under which a client with a producer id began to write to a
// partition, nil if that isn't known. without reports whether it surely began without one.
func (k *Keys) FirstRule(p keys.Producer) (first *Rule, without bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	_, without = k.without[p]
	return k.began[p], without
}

// BeganWithout records that a client with a producer id began to write before there was a rule.
func (k *Keys) BeganWithout(p keys.Producer) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.without) >= mostNamed {
		clear(k.without)
	}
	k.without[p] = struct{}{}
}

// Forget ends the check of a client's sequences until its next batch.
func (k *Keys) Forget(kb *Batch) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.order.Forget(kb.Producer)
	delete(k.began, kb.Producer)
}

// Stored records that everything up to the end of a client's batch is stored.
func (k *Keys) Stored(kb *Batch) {
	if kb.passed != nil {
		k.mu.Lock()
		k.replays.Stored(kb.passed, kb.end)
		k.mu.Unlock()
	}
	if kb.Producer.ID >= 0 {
		k.mu.Lock()
		defer k.mu.Unlock()
		last := kb.First - 1
		for _, n := range kb.Parts { // as a broker would remember them
			last = (last + n) & (1<<31 - 1)
			k.order.Stored(kb.Producer, kb.Epoch, last)
		}
		k.order.Stored(kb.Producer, kb.Epoch, kb.Last)
	}
}
