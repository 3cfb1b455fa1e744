package keying

import (
	"sync"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/joinplan"
	"github.com/oncegate/oncegate/internal/recent"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/sequence"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/windows"
)

// The rules can change while an idempotent producer writes. Its next batch gets the new rule, with three exceptions:
//
//   - A retry keeps the rule of its first attempt. Under another one, it would not be recognised.
//   - Once Oncegate has numbered a producer's batches, the broker lacks the producer's own sequences, and would
//     refuse them. So without an enforced rule, Oncegate goes on numbering them; see withoutIDs.
//   - Oncegate begins to number a producer's batches only when all earlier ones are stored. Until then, only the
//     broker can refuse a batch that would leave a gap.

// withoutIDs is the rule under which no record has an id. Only the retries of an idempotent producer are left out.
var withoutIDs = &keyed.Rule{By: records.ByNothing}

// ruleHistory knows the rules under which idempotent producers have written. The zero value is empty.
type ruleHistory struct {
	mu    sync.Mutex
	spans recent.Map[keys.Producer, [2]span] // the older one first
}

// minHistories limits the memory of ruleHistory to about 8 MiB.
const minHistories = 50_000

// span is a run of a producer's batches under one rule.
type span struct {
	rule     *keyed.Rule // nil unless it is enforced
	last     int32       // the highest sequence
	epoch    int16
	exists   bool
	numbered bool // otherwise the batches went to the broker with their own sequences
}

// covers reports whether a batch belongs to the span, or to an earlier one.
func (s *span) covers(h *wire.BatchHeader) bool {
	return s.exists && (h.ProducerEpoch < s.epoch || h.ProducerEpoch == s.epoch && sequence.AtOrAfter(s.last, h.BaseSequence))
}

func (r *ruleHistory) of(by keys.Producer) [2]span {
	r.mu.Lock()
	defer r.mu.Unlock()
	spans, _ := r.spans.Get(by)
	return spans
}

// add records the rule of a batch, unless it is a retry.
func (r *ruleHistory) add(by keys.Producer, h *wire.BatchHeader, rule *keyed.Rule, numbered bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spans.Min = minHistories
	spans, _ := r.spans.Get(by)
	newest := spans[1]
	if newest.exists && h.ProducerEpoch <= newest.epoch && (h.ProducerEpoch < newest.epoch || sequence.AtOrAfter(newest.last, h.LastSequence())) {
		return
	}
	if newest.rule != rule || newest.numbered != numbered {
		spans[0] = newest
	}
	spans[1] = span{rule: rule, last: h.LastSequence(), epoch: h.ProducerEpoch, exists: true, numbered: numbered}
	r.spans.Put(by, spans)
}

// keyRule returns the rule for a topic, nil if there is none. It allocates nothing.
func (s *Step) keyRule(name []byte, id [16]byte) *keyed.Rule {
	rules := s.cfg.Keys.Rules()
	if len(name) == 0 {
		return rules.Of(s.client.Topics.Name(nil, id))
	}
	return rules.OfName(name)
}

// choice is the rule for a batch, and how it came about.
type choice struct {
	rule     *keyed.Rule // nil unless it is enforced
	isRetry  bool        // the batch has come before, and the topic's rule is another one now
	numbered bool        // Oncegate has numbered the producer's last batch
	begins   bool        // it begins to do that with this batch; see mayBegin
}

// chooseRule returns the rule for a batch. now is that of its topic. It changes nothing, and never waits.
func (s *Step) chooseRule(part *wire.ProducePartition, now *keyed.Rule) choice {
	if !now.Enforced() {
		now = nil
	}
	h := &part.Batch
	if !isIdempotent(part) || !s.cfg.Keys.RulesChanged() {
		return choice{rule: now}
	}
	by := s.producerOf(part)
	spans := s.cfg.history.of(by)
	for _, earlier := range spans {
		if earlier.covers(h) {
			return choice{rule: earlier.rule, isRetry: earlier.rule != now, numbered: earlier.numbered}
		}
	}
	newest := spans[1]
	if !newest.exists { // it is new, or the history had no room for it
		newest.numbered = s.cfg.Keys.FirstRule(by) != nil
		if !newest.numbered && !s.cfg.Windows.Knows(windowOf(by)) {
			return choice{rule: now}
		}
	}
	if newest.numbered && now == nil {
		return choice{rule: withoutIDs, numbered: true}
	}
	return choice{rule: now, numbered: newest.numbered, begins: !newest.numbered && now != nil && now != newest.rule}
}

// ruleFor is chooseRule for batch i of a request that is being decided. It may wait, or put the batch off.
func (s *Step) ruleFor(p *step.Request, i int) (choice, error) {
	part := &s.view.Partitions[i]
	c := s.chooseRule(part, s.keyRule(part.Topic, part.TopicID))
	if c.isRetry && p.Group != nil { // its later parts may be new
		p.Postpone(i, joinplan.Split)
		return choice{}, nil
	}
	if !c.begins {
		return c, nil
	}
	may, err := s.mayBegin(part)
	if !may {
		c.rule = nil
		s.Groups().countKeyless(p, i, int(part.Batch.RecordCount))
	}
	return c, err
}

// mayBegin waits for the answers to a producer's batches that have their own sequences. It reports whether all
// batches before this one are stored.
func (s *Step) mayBegin(part *wire.ProducePartition) (bool, error) {
	window := windowOf(s.producerOf(part))
	isEarlier := func(p *step.Request, i int) bool {
		return p.Batches[i].Disposition == step.Tracked && p.Batches[i].Tracked.Key == *window
	}
	for s.hasQueued(isEarlier) {
		if err := s.pids.AwaitResponse(); err != nil {
			return false, err
		}
	}
	b := windows.Batch{Batch: dedup.Batch{Key: *window, Epoch: part.Batch.ProducerEpoch, First: part.Batch.BaseSequence}}
	if !s.cfg.Windows.Knows(window) || s.cfg.Windows.IsFirst(&b) {
		return false, nil
	}
	_, leavesNoGap := s.cfg.Windows.MayBeStored(&b)
	if leavesNoGap { // an earlier attempt to begin may have left its sequence there
		s.cfg.Keys.ForgetProducer(s.producerOf(part))
	}
	return leavesNoGap, nil
}

// noteRule records how batch i was decided. rule is nil unless it is enforced.
func (s *Step) noteRule(p *step.Request, i int, rule *keyed.Rule) {
	part, b := &s.view.Partitions[i], &p.Batches[i]
	switch {
	case !isIdempotent(part):
	case p.Group != nil && (b.Disposition == step.Untracked || p.Group.Joined[i].Action != joinplan.Respond): // its parts come again
	case b.Disposition == step.Local && meaningOf(b.Response.ErrorCode, 0, false).Final(): // its sequences may be used again
	default:
		s.cfg.history.add(s.producerOf(part), &part.Batch, rule, b.Disposition != step.Untracked)
	}
}

func isIdempotent(part *wire.ProducePartition) bool {
	return part.Batch.ProducerID >= 0 && !part.Batch.Transactional()
}

func (s *Step) producerOf(part *wire.ProducePartition) keys.Producer {
	return keys.Producer{Topic: s.client.Topics.Handle(part.Topic, part.TopicID), Partition: part.Index, ID: part.Batch.ProducerID}
}

func windowOf(by keys.Producer) *dedup.Key {
	return &dedup.Key{Topic: by.Topic, Partition: by.Partition, ProducerID: by.ID}
}
