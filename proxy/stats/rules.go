package stats

import (
	"maps"
	"sync"
)

// RuleName names a rule for idempotency keys by its topics and its identity. So a rule keeps its name
// when its mode or its options change.
type RuleName struct {
	Topics string
	// The identity is Kind followed by Rest, such as "header:" and "id". Joining them would allocate.
	Kind, Rest string
}

// String returns the first two words of the rule, as printable UTF-8.
func (n RuleName) String() string {
	return printable(n.Topics + " " + n.Kind + n.Rest)
}

// Tally counts the records of a rule. Each is counted by one of the first five.
type Tally struct {
	Stored    uint64 // stored with a new id
	LeftOut   uint64 // not stored, since their id was known
	Repeated  uint64 // stored though their id was known, since the rule only observes
	NoID      uint64 // stored without an id
	Rejected  uint64 // refused with INVALID_RECORD
	Conflicts uint64 // those of LeftOut, Repeated and Rejected whose id was known with other content
}

// Rules counts records by their rule. The zero value is ready for use.
type Rules struct {
	mu    sync.RWMutex
	known map[RuleName]*Rule
}

// Of returns the counts of a rule. It allocates only when it first sees the name.
func (r *Rules) Of(name RuleName) *Rule {
	r.mu.RLock()
	rule := r.known[name]
	r.mu.RUnlock()
	if rule != nil {
		return rule
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known == nil {
		r.known = make(map[RuleName]*Rule)
	}
	if r.known[name] == nil {
		r.known[name] = &Rule{Name: name.String()}
	}
	return r.known[name]
}

// Keep forgets the counts of all other rules.
func (r *Rules) Keep(names []RuleName) {
	kept := make(map[RuleName]bool, len(names))
	for _, name := range names {
		kept[name] = true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.known, func(name RuleName, _ *Rule) bool { return !kept[name] })
}

// Rule holds the counts of one rule, and what its newest records say about it.
type Rule struct {
	Name string

	mu        sync.Mutex
	tally     Tally
	lacks     sample // records without an id
	conflicts sample // among those with an id
	lack      Lack   // of the last record without an id
	detail    string // see SawIDs
}

// Lack says why a record has no id: Part, such as "json:id", and Why, such as "is missing".
type Lack struct{ Part, Why string }

// Doubts say why a rule is probably wrong.
type Doubts struct {
	NoIDs     string // what lacks, if most of its newest records have no id; otherwise ""
	Conflicts bool   // many of its newest records conflict
}

// A rule is in doubt if at least fewestOdd of its newest records are odd, and they are a large enough share.
const (
	fewestOdd     = 10
	lackShare     = 2   // one in so many
	conflictShare = 100 // lower, since each conflict may be a lost message
)

// Add counts records. It reports whether some of them conflict, and many of the newest do.
func (r *Rule) Add(t Tally) (manyConflict bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tally.Stored += t.Stored
	r.tally.LeftOut += t.LeftOut
	r.tally.Repeated += t.Repeated
	r.tally.NoID += t.NoID
	r.tally.Rejected += t.Rejected
	r.tally.Conflicts += t.Conflicts
	r.conflicts.add(t.Conflicts, t.Stored+t.LeftOut+t.Repeated+min(t.Rejected, t.Conflicts))
	return t.Conflicts > 0 && r.conflicts.many(conflictShare)
}

// SawIDs notes how many records of a batch have an id, and how many lack one. If some do, it returns a
// text of the lack and the rule's name, and reports whether most of the newest records lack an id.
// It allocates only when the lack changes.
func (r *Rule) SawIDs(with, without int, lack Lack) (detail string, most bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lacks.add(uint64(without), uint64(with+without))
	if without == 0 {
		return "", false
	}
	if lack != r.lack {
		r.lack, r.detail = lack, lack.Part+" "+lack.Why+" (rule: "+r.Name+")"
	}
	return r.detail, r.lacks.many(lackShare)
}

// Read returns the counts, and the doubts that hold now.
func (r *Rule) Read() (Tally, Doubts) {
	r.mu.Lock()
	defer r.mu.Unlock()
	d := Doubts{Conflicts: r.conflicts.many(conflictShare)}
	if r.lacks.many(lackShare) {
		d.NoIDs = r.lack.Part + " " + r.lack.Why
	}
	return r.tally, d
}

// sampleSize is how many records a sample covers at least, once there are so many.
const sampleSize = 1000

// sample counts how many of the newest records are odd. It covers whole batches, in two halves.
type sample struct{ older, newer struct{ odd, all uint64 } }

func (s *sample) add(odd, all uint64) {
	s.newer.odd += odd
	if s.newer.all += all; s.newer.all >= sampleSize {
		*s = sample{older: s.newer}
	}
}

// many reports whether at least one in share is odd.
func (s *sample) many(share uint64) bool {
	odd := s.older.odd + s.newer.odd
	return odd >= fewestOdd && odd*share >= s.older.all+s.newer.all
}
