package conflicts

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/recent"
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/internal/report/notice"
)

const (
	sampleTimeout = 20 * time.Second
	maxParts      = 20 // that are remembered for a topic
	censusTopics  = 50 // whose usual fields are remembered
)

// Cluster is an *upstream.Cluster in the product.
type Cluster interface {
	kafkalog.Cluster
	LacksLogin() bool // Oncegate has no login, so it can't read
}

// Study compares skipped messages with the stored ones.
type Study struct {
	Cluster  Cluster
	Registry *identity.Registry // may be nil
	Log      *zap.Logger
	OnLoss   func(topic kafkaid.TopicID) // may be nil

	client kafkalog.LeaderClient

	mu        sync.Mutex
	conflicts map[counts.RuleTopic]Finding
	repeats   map[counts.RuleTopic]Repeats
	lossAt    map[string]time.Time // by topic: when a lost original was last logged
}

// Of returns what is known of a topic's conflicts.
func (s *Study) Of(topic counts.RuleTopic) Finding {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conflicts[topic]
}

// Repeats returns what is known of each topic's repeats.
func (s *Study) Repeats() map[counts.RuleTopic]Repeats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.repeats)
}

// Start examines samples until stop is called.
func (s *Study) Start(from *counts.Messages) (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conflicts = make(map[counts.RuleTopic]Finding)
	s.repeats = make(map[counts.RuleTopic]Repeats)
	s.lossAt = make(map[string]time.Time)
	from.ConflictSamples.Listen()
	from.RepeatSamples.Listen()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { s.run(ctx, &from.ConflictSamples, s.addConflicts) })
	running.Go(func() { s.run(ctx, &from.RepeatSamples, s.addRepeats) })
	return func() {
		cancel()
		running.Wait()
		s.client.Close()
	}
}

// Sweep closes the connections that have been idle for a while.
func (s *Study) Sweep() { s.client.Sweep(time.Now()) }

func (s *Study) run(ctx context.Context, samples *counts.Samples, add func(context.Context, *examination)) {
	pace := newBudget()
	censuses := recent.Map[kafkaid.TopicID, *fields.Census]{Min: censusTopics}
	for pace.awaitSample(ctx) == nil { // waiting before the choice gets the newest sample
		sample := samples.Next(ctx)
		if sample == nil {
			return
		}
		within, cancel := context.WithTimeout(ctx, sampleTimeout)
		if e, err := s.newExamination(within, sample, pace); err == nil {
			if earlier, isKnown := censuses.Get(e.TopicID); isKnown {
				e.census = earlier
			}
			censuses.Put(e.TopicID, e.census)
			add(within, e)
			s.checkLosses(within, e)
		}
		cancel()
	}
}

func (s *Study) addConflicts(ctx context.Context, e *examination) {
	e.readOriginals(ctx)
	before := s.Of(e.RuleTopic)
	found, known := before.with(ctx, e), before.Groups.Parts()
	// A wrong id gives ever new parts, and must not fill the log.
	if parts := found.Groups.Parts(); len(parts) > 0 && len(known) < maxParts && !slices.Equal(parts, known) {
		s.Log.Info("conflicts were compared with their originals", zap.String("topic", e.Topic), zap.Stringer("detail", found.Groups))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conflicts[e.RuleTopic] = found
}

func (s *Study) addRepeats(ctx context.Context, e *examination) {
	e.readOriginals(ctx)
	before := s.repeats[e.RuleTopic] // no other goroutine writes
	found := before.with(ctx, e)
	if len(found.Signs) > 0 && !slices.Equal(found.Signs, before.Signs) {
		notice.RepeatsDiffer.LogShown(s.Log, "", zap.String("topic", e.Topic), zap.String("detail", strings.Join(found.Signs, ", ")),
			zap.String("remedy", notice.RepeatsDiffer.Remedy))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.repeats[e.RuleTopic] = found
}
