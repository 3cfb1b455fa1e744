package counts

import (
	"bytes"
	"sync"
	"time"
)

// RuleTopic is one of a rule's topics. The rule is named by its topics and its identity.
type RuleTopic struct{ Rule, Topic string }

// Conflict is a record whose id is known with other content.
type Conflict struct {
	Record    int   // its index in its batch
	Partition int32 // of the stored record
	Offset    int64 // of the stored record; −1 if it is not known
}

// ConflictSample is a batch, and some of its conflicts.
type ConflictSample struct {
	RuleTopic
	Batch     []byte
	Conflicts []Conflict
}

// Limits of the samples.
const (
	maxSampleBytes     = 1 << 20
	maxSampleConflicts = 8
	maxWaitingSamples  = 4
	sampleInterval     = 5 * time.Second
)

// ConflictSamples passes some conflicts to a reader, who compares them with the stored records. It takes a
// sample of a topic whenever its number of conflicts has doubled, and otherwise the newest one of each
// interval. The zero value takes none until Listen is called.
type ConflictSamples struct {
	mu     sync.Mutex
	queue  chan ConflictSample
	topics map[RuleTopic]sampling
}

type sampling struct {
	conflicts, atSample int
	newest              *ConflictSample // it waits for the end of the interval
}

// Listen returns the samples that are taken from now on.
func (s *ConflictSamples) Listen() <-chan ConflictSample {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue, s.topics = make(chan ConflictSample, maxWaitingSamples), make(map[RuleTopic]sampling)
	return s.queue
}

// Offer counts the conflicts of a batch, and may take a sample. It never waits, and keeps none of its arguments.
func (s *ConflictSamples) Offer(of RuleTopic, batch []byte, conflicts []Conflict) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queue == nil || len(conflicts) == 0 {
		return
	}
	t := s.topics[of]
	t.conflicts += len(conflicts)
	if len(batch) <= maxSampleBytes {
		some := make([]Conflict, min(len(conflicts), maxSampleConflicts))
		for i := range some {
			some[i] = conflicts[i*len(conflicts)/len(some)]
		}
		sample := ConflictSample{of, bytes.Clone(batch), some}
		if t.conflicts >= 2*t.atSample && len(s.queue) < cap(s.queue) {
			t.atSample = t.conflicts
			s.queue <- sample
		} else {
			if t.newest == nil {
				time.AfterFunc(sampleInterval, func() { s.passNewest(of) })
			}
			t.newest = &sample
		}
	}
	s.topics[of] = t
}

// passNewest passes on the sample that has waited. So a topic's last conflicts are always compared.
func (s *ConflictSamples) passNewest(of RuleTopic) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.topics[of]
	if t.newest != nil && len(s.queue) < cap(s.queue) {
		s.queue <- *t.newest
	}
	t.newest = nil
	s.topics[of] = t
}
