package counts

import (
	"hash/maphash"
	"sync/atomic"
)

// Unlisted remembers the clients and topics that a notice concerns, once the notice's own list is full. It is
// a Bloom filter of a fixed size. It forgets nothing, but above some ten thousand names it has false
// positives.
type Unlisted struct{ words [8192]atomic.Uint64 }

// Concern is a notice's text, with the client and the topic that it concerns.
type Concern struct{ What, Client, Topic string }

var seed = maphash.MakeSeed()

// bits returns the word of the filter that holds a concern, and the concern's bits in that word.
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
