package scan

import (
	"time"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// maxContents is how many different contents are remembered for one id. Only a wrong id has more. The copies of further
// contents count as differing, so that no message of its own is called equal.
const maxContents = 10_000

// contents finds a duplicate's equal copy. It need not be the first one with the id: a payment may reuse an id, and then be
// doubled itself.
type contents struct {
	window    time.Duration // as in digestCheck
	fromFirst bool
	first     digest
	others    map[identity.Meaning]digest // by the meanings of their repeats
}

// begin forgets all copies, and takes the first one of another id.
func (c *contents) begin(d *digest) {
	c.first = *d
	c.others = nil
}

// add takes a duplicate. It returns an earlier copy with equal content, if there is one.
func (c *contents) add(d *digest) (equal digest, ok bool) {
	isKnown := true
	equal = c.first
	if !d.meaning.Repeats(c.first.meaning) {
		equal, isKnown = c.others[d.meaning]
	}
	if !isKnown || c.window > 0 && !c.fromFirst {
		c.remember(d)
	}
	return equal, isKnown && d.repeats(&equal, c.window)
}

func (c *contents) remember(d *digest) {
	if d.meaning.Repeats(c.first.meaning) {
		meaning := c.first.meaning // a copy without a kind must not make the next one with it differ
		c.first = *d
		c.first.meaning = meaning
		return
	}
	if c.others == nil {
		c.others = make(map[identity.Meaning]digest)
	}
	if len(c.others) < maxContents {
		c.others[d.meaning], c.others[d.meaning.WithoutKind()] = *d, *d
	}
}
