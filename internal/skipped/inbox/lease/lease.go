// Package lease decides which Oncegate reads a rule's dead letters. It is a pure core.
//
// All look at one entry of the store at a steady beat. The reader changes it each time, by compare-and-set. If it stays the same,
// another takes over. So the reader keeps its place in the topic for as long as it lives, and no two clocks need to agree. That
// is a matter of cost: two readers do no harm.
package lease

const (
	// patience is for how many beats the entry may stay the same. One is too few, since the reader may be a moment late.
	patience = 2
	// restAfterRefusal is in beats, too. A broker logs each request that it denies.
	restAfterRefusal = 12
)

// Lease is one process's view. The zero value has not looked yet.
type Lease struct {
	Entry string // as it was last seen; "" if there is none

	isReader  bool
	unchanged int // beats
	rest      int // beats
}

// Beat begins the next beat.
func (l *Lease) Beat() { l.rest = max(0, l.rest-1) }

// Reads reports whether this process counts now, and then tries to replace Entry. One that fails to count leaves Entry alone,
// so that it keeps no other from taking over.
func (l *Lease) Reads() bool { return l.rest == 0 && (l.isReader || l.unchanged >= patience) }

// Looks reports whether this process must ask for the entry first.
func (l *Lease) Looks() bool { return !l.isReader }

// Saw takes an entry that this process has not just written. It reports whether that is new.
func (l *Lease) Saw(entry string) (isNew bool) {
	isNew = entry != l.Entry
	l.Entry, l.isReader = entry, false
	switch {
	case entry == "":
		l.Abandoned()
	case isNew:
		l.unchanged = 0
	default:
		l.unchanged++
	}
	return isNew && entry != ""
}

// Abandoned says that nobody need wait for the writer of Entry.
func (l *Lease) Abandoned() { l.unchanged = patience }

// Wrote says that this process has replaced Entry.
func (l *Lease) Wrote(entry string) { l.Entry, l.isReader, l.unchanged = entry, true, 0 }

// Alone says that there is no store to ask. Then each process counts for itself.
func (l *Lease) Alone() { l.isReader = l.rest == 0 }

// Failed says that this process could not count.
func (l *Lease) Failed(isRefused bool) {
	l.isReader = false
	l.Abandoned()
	if isRefused {
		l.rest = restAfterRefusal
	}
}
