package proxy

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
	Offset    int64 // of the stored batch; −1 where that isn't known
	How       How
}

// How says how a duplicate was stopped.
type How uint8

const (
	Answered  How = iota // the client sent a batch again, and Oncegate knew it
	LeftOut              // the same for a batch without a producer id, or for some of its records
	SentAgain            // Oncegate sent the batch again, and the broker stored it once
)

// mostStopped is how many duplicates are remembered.
const mostStopped = 8

// stopped remembers the last duplicates, the newest first. Only a retry takes its lock.
type stopped struct {
	mu   sync.Mutex
	last []Stopped
}

// noteStopped remembers that a duplicate of a session's client was stopped.
func (s *session) noteStopped(how How, topic []byte, id [16]byte, partition int32, offset int64) {
	name := s.topics.NameOf(s.topics.Known(topic, id))
	all := &s.proxy.stopped
	all.mu.Lock()
	defer all.mu.Unlock()
	all.last = slices.Insert(all.last[:min(len(all.last), mostStopped-1)], 0, Stopped{time.Now(), s.name(), name, partition, offset, how})
}

// Stopped returns the last duplicates that were stopped, the newest first.
func (p *Proxy) Stopped() []Stopped {
	p.stopped.mu.Lock()
	defer p.stopped.mu.Unlock()
	return slices.Clone(p.stopped.last)
}
