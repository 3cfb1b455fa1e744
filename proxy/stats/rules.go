package stats

import (
	"maps"
	"sync"

	"github.com/oncegate/oncegate/internal/printable"
)

// RuleName names a rule for ids by its topics and its identity. So a rule keeps its name
// when its mode or its options change.
type RuleName struct {
	Topics string
	// The identity is Kind followed by Rest, such as "header:" and "id". Joining them would allocate.
	Kind, Rest string
}

// String returns the first two words of the rule, as printable UTF-8.
func (n RuleName) String() string {
	return printable.Name(n.Topics + " " + n.Kind + n.Rest)
}

// Tally counts the records of a rule. Each record is counted in exactly one of the first five fields.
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

// Keep keeps the counts of the named rules, and forgets those of all others.
func (r *Rules) Keep(names []RuleName) {
	kept := make(map[RuleName]bool, len(names))
	for _, name := range names {
		kept[name] = true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.known, func(name RuleName, _ *Rule) bool { return !kept[name] })
}

// Rule holds the counts of one rule, and samples of its newest records.
type Rule struct {
	Name string

	mu        sync.Mutex
	tally     Tally
	lacks     sample // records without an id
	conflicts sample // among those with an id
	lack      Lack   // why the last record without an id had none
	detail    string // see NoteIDs
}

// Lack says why a record has no id: Part, such as "json:id", and Why, such as "is missing".
type Lack struct{ Part, Why string }

// Doubts say why a rule is probably wrong.
type Doubts struct {
	NoIDs     string // what is missing, if most of its newest records have no id; otherwise ""
	Conflicts bool   // many of its newest records conflict
}

// A record is suspect if it has no id, or if it is a conflict. A rule is in doubt if at least
// minSuspect of its newest records are suspect, and they are a large enough share.
const (
	minSuspect    = 10
	lackShare     = 2   // one record in 2
	conflictShare = 100 // one in 100; a lower share, since each conflict may be a lost message
)

// Add counts records. It reports whether t has conflicts, and many of the rule's newest records are
// conflicts, too.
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

// NoteIDs records how many records of a batch have an id, and how many have none. If some have none,
// detail says what is missing and names the rule, and most reports whether most of the rule's newest
// records have no id. NoteIDs allocates only when lack changes.
func (r *Rule) NoteIDs(with, without int, lack Lack) (detail string, most bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lacks.add(uint64(without), uint64(with+without))
	if without == 0 {
		return "", false
	}
	if lack != r.lack {
		r.lack = lack
		r.detail = lack.Part + " " + lack.Why + " (rule: " + r.Name + ")"
	}
	return r.detail, r.lacks.many(lackShare)
}

// Read returns the counts, and the current doubts.
func (r *Rule) Read() (Tally, Doubts) {
	r.mu.Lock()
	defer r.mu.Unlock()
	d := Doubts{Conflicts: r.conflicts.many(conflictShare)}
	if r.lacks.many(lackShare) {
		d.NoIDs = r.lack.Part + " " + r.lack.Why
	}
	return r.tally, d
}

// sampleSize is the number of records after which a sample's newer half becomes its older half.
const sampleSize = 1000

// sample counts how many of the newest records are suspect. It covers whole batches, in two halves.
type sample struct{ older, newer struct{ suspect, all uint64 } }

func (s *sample) add(suspect, all uint64) {
	s.newer.suspect += suspect
	s.newer.all += all
	if s.newer.all >= sampleSize {
		*s = sample{older: s.newer}
	}
}

// many reports whether at least one record in share is suspect.
func (s *sample) many(share uint64) bool {
	suspect := s.older.suspect + s.newer.suspect
	return suspect >= minSuspect && suspect*share >= s.older.all+s.newer.all
}
