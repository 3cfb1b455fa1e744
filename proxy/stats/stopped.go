package stats

import (
	"slices"
	"sync"
	"time"
)

// Stopped is a duplicate that was stopped.
type Stopped struct {
	At        time.Time
	Client    string // its client id
	Topic     string // "" if it is not known
	Partition int32
	Offset    int64 // of the stored batch; −1 if that isn't known
	How       How
}

// How says how a duplicate was stopped.
type How uint8

const (
	Answered  How = iota // the client sent a batch again, and Oncegate knew it
	LeftOut              // the same for a batch without a producer id, or for some of its records
	SentAgain            // Oncegate sent the batch again, and the broker stored it once
)

// maxStopped is how many duplicates are remembered.
const maxStopped = 8

// Recent remembers the last duplicates, the newest first. Only a retry takes its lock.
type Recent struct {
	mu   sync.Mutex
	last []Stopped
}

// Add remembers a duplicate.
func (r *Recent) Add(one Stopped) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last = slices.Insert(r.last[:min(len(r.last), maxStopped-1)], 0, one)
}

// Last returns the duplicates that are remembered.
func (r *Recent) Last() []Stopped {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.last)
}
