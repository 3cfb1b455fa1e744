package counts

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
)

// RuleTopic is one of a rule's topics. The rule is named by its topics and its identity.
type RuleTopic struct{ Rule, Topic string }

// Skip is a record whose id is known.
type Skip struct {
	Record    int   // its index in its batch
	Partition int32 // of the stored record
	Offset    int64 // of the stored record; −1 if it is not known
}

// Sample is a batch, and those of its records that a rule has skipped.
type Sample struct {
	RuleTopic
	TopicID    kafkaid.TopicID
	Identity   string              // of the rule, as it was then
	Comparison identity.Comparison // likewise
	IsObserved bool                // the records were stored all the same
	Batch      []byte
	Skips      []Skip
}

// Limits of the samples.
const (
	maxWaitingBytes   = 3 << 20
	maxWaitingSamples = 64
	copiedPerSecond   = 2 << 20 // bytes
	leastCost         = 4 << 10 // of a sample, in such bytes
	maxSkips          = 256     // in a sample
)

// Samples passes some batches to a reader, who compares their records with the stored ones. While there are few, it gets all.
// In a flood it gets the newest, so that harmless ones don't hide the few that follow them. The zero value takes none until
// Listen is called.
type Samples struct {
	mu      sync.Mutex
	copying *rate.Limiter
	ready   chan struct{}
	waiting []*Sample // the oldest first
	bytes   int       // of their batches
}

// Listen makes it take samples from now on.
func (s *Samples) Listen() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.copying, s.ready = rate.NewLimiter(copiedPerSecond, maxWaitingBytes), make(chan struct{}, 1)
}

// Offer may take a batch as a sample. Only then does it call describe, and copy the batch. It never waits.
func (s *Samples) Offer(batch []byte, describe func() Sample) {
	if !s.wants(len(batch)) {
		return
	}
	sample := describe()
	sample.Batch, sample.Skips = bytes.Clone(batch), spread(sample.Skips, maxSkips)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting = append(s.waiting, &sample)
	s.bytes += len(batch)
	for len(s.waiting) > maxWaitingSamples || s.bytes > maxWaitingBytes {
		crowds := s.crowds()
		s.remove(slices.Index(crowds, slices.Max(crowds)))
	}
	select {
	case s.ready <- struct{}{}:
	default:
	}
}

func (s *Samples) wants(size int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.copying != nil && s.copying.AllowN(time.Now(), max(size, leastCost))
}

// Next waits for a sample. It returns nil once ctx has ended. The topic with the fewest samples goes first.
func (s *Samples) Next(ctx context.Context) *Sample {
	for ctx.Err() == nil {
		if sample := s.take(); sample != nil {
			return sample
		}
		select {
		case <-s.ready:
		case <-ctx.Done():
		}
	}
	return nil
}

func (s *Samples) take() *Sample {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.waiting) == 0 {
		return nil
	}
	crowds, newest := s.crowds(), 0
	for i := range crowds {
		if crowds[i] <= crowds[newest] {
			newest = i
		}
	}
	return s.remove(newest)
}

// crowds says for each waiting sample how many its topic has. The lock is held.
func (s *Samples) crowds() []int {
	byTopic := make(map[string]int)
	for _, one := range s.waiting {
		byTopic[one.Topic]++
	}
	all := make([]int, len(s.waiting))
	for i, one := range s.waiting {
		all[i] = byTopic[one.Topic]
	}
	return all
}

// remove takes a sample out of the queue. The lock is held.
func (s *Samples) remove(i int) *Sample {
	sample := s.waiting[i]
	s.waiting = slices.Delete(s.waiting, i, i+1)
	s.bytes -= len(sample.Batch)
	return sample
}

// spread returns at most n skips at even distances, with the first and the last. n must be at least 2.
func spread(all []Skip, n int) []Skip {
	if len(all) <= n {
		return all
	}
	some := make([]Skip, n)
	for i := range some {
		some[i] = all[i*(len(all)-1)/(n-1)]
	}
	return some
}
