package ledger

// covers is all that a ledger with a limit keeps of most decisions: up to when each covers letters. So a storm that is decided
// takes a tenth of the memory, and a new letter needs no further pass.
type covers struct {
	until map[uint64]int64 // by coverKey
	// reopened has the conflicts with a decision that takes others back. The ledger keeps all their records.
	reopened map[Key]bool
	hasGrown bool // in this pass
}

func newCovers() covers { return covers{until: make(map[uint64]int64), reopened: make(map[Key]bool)} }

// coverKey is equal for the letters that a decision under some terms is about.
func coverKey(l *Letter, terms int) uint64 { return l.Keys[0][0] ^ l.Keys[terms][1] + uint64(terms) }

func (c *covers) size() int { return len(c.until) + len(c.reopened) }

func (c *covers) add(d *Decision, window int64) {
	key := coverKey(&d.Letter, d.terms)
	if until, isKnown := c.until[key]; !isKnown || until < d.Time+window {
		c.until[key], c.hasGrown = d.Time+window, true
	}
}

// has reports whether a letter is covered by its time. If not, a later decision in its partition can still cover it.
func (c *covers) has(l *Letter) bool {
	for terms := range l.Keys {
		if until, isKnown := c.until[coverKey(l, terms)]; isKnown && l.Time <= until {
			return !c.reopened[l.Keys[0]]
		}
	}
	return false
}
