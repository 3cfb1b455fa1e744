package joinplan

import "slices"

// Use is one record of a group.
type Use struct {
	Key     uint64 // a hash of the record's id
	Content uint16 // a digest
	Request int
}

// Apart finds the batches of a group that can't be decided with the others, since they have ids in common. One
// batch would fill the other one's slot before that is written. uses yields the records of a batch, in their
// order. The result has an action for each batch, which is Respond if the batch stays in the group. It is nil
// if all stay.
//
// The batch that has the id in the earlier request stays. If that leaves no batch, the first one stays, unless
// the contents differ. Then all are split.
func Apart(batches int, uses func(batch int, yield func(Use))) (actions []Action) {
	type user struct {
		batch, request int
		content        uint16
	}
	firsts, differ, again := make(map[uint64]user), false, mayRepeat(batches, uses)
	for batch := range batches {
		uses(batch, func(u Use) {
			if !again.has(u.Key) {
				return
			}
			first, seen := firsts[u.Key]
			if !seen || u.Request < first.request {
				firsts[u.Key] = user{batch, u.Request, u.Content}
			}
			if !seen || first.batch == batch {
				return
			}
			if actions == nil {
				actions = make([]Action, batches)
			}
			differ = differ || u.Content != first.content
			if u.Request < first.request {
				actions[first.batch] = Postpone
			} else {
				actions[batch] = Postpone
			}
		})
	}
	switch {
	case actions == nil || slices.Contains(actions, Respond):
	case differ:
		return slices.Repeat([]Action{Split}, batches)
	default:
		actions[0] = Respond
	}
	return actions
}

// sieve is a Bloom filter of ids, with one bit for each hash. It may also contain ids that were never added.
type sieve []uint64

func (s sieve) bit(key uint64) (word *uint64, mask uint64) {
	return &s[key>>6&uint64(len(s)-1)], 1 << (key & 63)
}

func (s sieve) has(key uint64) bool {
	word, mask := s.bit(key)
	return *word&mask != 0
}

// mayRepeat returns the ids that are used more than once, and a few others. Building a map of all ids
// would take as long as computing their digests.
func mayRepeat(batches int, uses func(batch int, yield func(Use))) (again sieve) {
	count, words := 0, 1
	for batch := range batches {
		uses(batch, func(Use) { count++ })
	}
	for words < count {
		words *= 2
	}
	once, again := make(sieve, words), make(sieve, words)
	for batch := range batches {
		uses(batch, func(u Use) {
			met, mask := once.bit(u.Key)
			twice, _ := again.bit(u.Key)
			*twice |= *met & mask
			*met |= mask
		})
	}
	return again
}
