package stats

import (
	"sync"
	"time"
)

// Repeat describes a record whose id was known. It holds neither the id nor any content.
type Repeat struct {
	At        time.Time
	Client    string // its client id
	Topic     string
	Rule      string
	Observed  bool  // it was stored, since the rule only observes
	Conflicts bool  // the original has other content
	Partition int32 // of the original
	Offset    int64 // of the original; −1 if that isn't known
}

// MostRepeats is how many repeats are remembered.
const MostRepeats = 20

// Repeats remembers the last repeats. It also remembers the last conflicts apart, or harmless repeats would soon push them out.
type Repeats struct {
	mu             sync.Mutex
	all, conflicts repeatRing
}

// Add remembers a repeat.
func (r *Repeats) Add(one Repeat) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all.add(one)
	if one.Conflicts {
		r.conflicts.add(one)
	}
}

// Last returns the repeats that are remembered, the newest first.
func (r *Repeats) Last() []Repeat {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.all.list()
}

// LastConflicts is Last for the conflicts alone.
func (r *Repeats) LastConflicts() []Repeat {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.conflicts.list()
}

type repeatRing struct {
	ring  [MostRepeats]Repeat
	count uint64
}

func (r *repeatRing) add(one Repeat) {
	r.ring[r.count%MostRepeats] = one
	r.count++
}

func (r *repeatRing) list() (all []Repeat) {
	for n := range min(r.count, MostRepeats) {
		all = append(all, r.ring[(r.count-1-n)%MostRepeats])
	}
	return all
}
