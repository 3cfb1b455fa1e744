package defaults

import (
	"fmt"
	"slices"
	"time"
)

// content counts what has become of the messages with one key and value.
type content struct {
	sent      int
	successes int
	errors    int
	copies    int // in the log
}

// harm is what a producer has suffered, in messages.
type harm struct {
	duplicates int // copies that nobody has meant
	losses     int // successes without a copy
	errors     int
	disorder   int // copies behind a newer value of their key
	stale      int // keys whose last value is older than an acknowledged one
}

func (c content) harm() harm {
	return harm{duplicates: max(0, c.copies-c.sent), losses: max(0, c.successes-c.copies), errors: c.errors}
}

func (h harm) plus(o harm) harm {
	return harm{h.duplicates + o.duplicates, h.losses + o.losses, h.errors + o.errors, h.disorder + o.disorder, h.stale + o.stale}
}

func (h harm) String() string {
	return fmt.Sprintf("%d duplicates, %d losses, %d errors, %d out of order, %d wrong last values", h.duplicates, h.losses, h.errors, h.disorder, h.stale)
}

// row is a key that gets several values, one after the other.
type row struct {
	phase int
	log   []value // its copies, in the order of the log
}

// value is one of a row's values. A later one has a higher version.
type value struct {
	version int
	fate    *content
}

func (r *row) harm() (h harm) {
	var newest, acknowledged, last int
	for _, v := range r.log {
		if v.version < newest {
			h.disorder++
		}
		if v.fate.successes > 0 {
			acknowledged = max(acknowledged, v.version)
		}
		newest, last = max(newest, v.version), v.version
	}
	if last < acknowledged {
		h.stale = 1
	}
	return h
}

// waits is how long messages have waited for their answers.
type waits struct{ median, p99, longest time.Duration }

// waitsOf sorts its argument.
func waitsOf(all []time.Duration) waits {
	if len(all) == 0 {
		return waits{}
	}
	slices.Sort(all)
	return waits{all[len(all)/2], all[len(all)*99/100], all[len(all)-1]}
}

func (w waits) String() string {
	return fmt.Sprintf("waits %d ms (p99 %d, longest %d)", w.median.Milliseconds(), w.p99.Milliseconds(), w.longest.Milliseconds())
}
