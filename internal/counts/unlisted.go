package counts

import (
	"hash/maphash"
	"sync/atomic"
)

// Unlisted remembers whom a notice concerns after its list of names is full. It is a Bloom filter: it has a
// fixed size and forgets nobody, but beyond some ten thousand names it begins to include others.
type Unlisted struct{ words [8192]atomic.Uint64 }

// Concern is a notice's text, and whom it concerns.
type Concern struct{ What, Client, Topic string }

var seed = maphash.MakeSeed()

// bits returns the word of a concern, and its bits there.
func (u *Unlisted) bits(c Concern) (word *atomic.Uint64, mask uint64) {
	const prime = 1099511628211
	sum := (maphash.String(seed, c.What)*prime+maphash.String(seed, c.Client))*prime + maphash.String(seed, c.Topic)
	for range 4 {
		mask |= 1 << (sum % 64)
		sum /= 64
	}
	return &u.words[sum%uint64(len(u.words))], mask
}

// Add remembers a concern.
func (u *Unlisted) Add(c Concern) {
	word, mask := u.bits(c)
	word.Or(mask)
}

// Has reports whether a concern was added.
func (u *Unlisted) Has(c Concern) bool {
	word, mask := u.bits(c)
	return word.Load()&mask == mask
}
