// Package ledger decides which conflicts are open. It is a pure core, for the running Oncegates and the tools alike.
//
// A conflict is a topic, an id and the compared values, under the current rule. It is open while it has a letter that is marked as
// differing, and that no decision covers. A decision covers the earlier letters, and retries for one window after it.
//
// A ledger gets the marked letters and the decisions of each partition in their order. The order of the partitions does not
// matter. Then NextPass says whether it needs them all once more.
package ledger

import "slices"

// Ledger has the conflicts of one rule.
type Ledger struct {
	window int64
	limit  int

	terms       []Terms // the current ones first, and then those of earlier decisions
	termsInPass int     // how many there were when this pass began

	conflicts map[Key]*conflict // of pages[0]
	size      int               // their letters and decisions
	isPartial bool              // some are missing until the next pass
	pages     []page
	ends      map[int32]int64 // by partition: the offset after the last record of any pass
}

// New returns a ledger that keeps about limit letters and decisions in memory. With a limit of 0, it keeps all.
func New(current Terms, window int64, limit int) *Ledger {
	l := &Ledger{window: window, limit: limit, terms: []Terms{current}, pages: []page{{}}, ends: make(map[int32]int64)}
	l.beginPass()
	return l
}

func (l *Ledger) beginPass() {
	l.conflicts, l.size = make(map[Key]*conflict), 0
	l.termsInPass = len(l.terms)
	l.isPartial = false
}

// Terms returns the terms under which each letter needs a key.
func (l *Ledger) Terms() []Terms { return l.terms[:l.termsInPass] }

// AddLetter adds a letter that is marked as differing.
func (l *Ledger) AddLetter(letter Letter) {
	l.change(&letter, func(c *conflict) { c.add(letter) })
}

// AddDecision adds a decision that was made under some terms.
func (l *Ledger) AddDecision(d Decision, made Terms) {
	d.isVoid = d.Outcome == Stored && d.IsInferred && !l.terms[0].inherits(made)
	if !d.isVoid {
		d.terms = l.indexOf(made)
	}
	l.change(&d.Letter, func(c *conflict) { c.decisions = append(c.decisions, d) })
}

// change calls f with a record's conflict, if that is in memory.
func (l *Ledger) change(record *Letter, f func(*conflict)) {
	key := record.Keys[0]
	if record.Offset >= l.ends[record.Partition] {
		l.ends[record.Partition] = record.Offset + 1
		l.pageOf(key).isCounted = false
	}
	if !l.pages[0].has(key) {
		return
	}
	c := l.conflicts[key]
	if c == nil {
		c = new(conflict)
		l.conflicts[key] = c
	}
	l.size -= c.size()
	f(c)
	l.size += c.size()
	l.fit()
}

// DropBefore forgets what Kafka has deleted, so that a ledger that runs for long agrees with a new one. If a decision is
// deleted before a retry that it has covered, the conflict is open again until that retry is deleted, too.
func (l *Ledger) DropBefore(start Place) {
	isGone := func(r Letter) bool { return r.Partition == start.Partition && r.Offset < start.Offset }
	for key, c := range l.conflicts {
		l.size -= c.size()
		c.letters = slices.DeleteFunc(c.letters, isGone)
		c.decisions = slices.DeleteFunc(c.decisions, func(d Decision) bool { return isGone(d.Letter) })
		l.size += c.size()
		if c.size() == 0 {
			delete(l.conflicts, key)
		}
	}
	if len(l.pages) > 1 { // the others need a new count anyway, and all may fit into one now
		l.pages, l.isPartial = []page{{}}, true
	}
	l.pages[0].isCounted = false
}

// Standing is what is known of a letter and its conflict.
type Standing struct {
	Key       Key
	Decision  *Decision  // the last that covers this letter; nil if none does
	Decisions []Decision // all about its conflict, also those that no longer count
	// Open is empty unless the conflict is open. A decision about each of these letters closes it.
	Open []Letter
}

// Of returns the standing of any letter, after the last pass of a ledger without a limit.
func (l *Ledger) Of(letter Letter) Standing {
	s := Standing{Key: letter.Keys[0]}
	if c := l.conflicts[s.Key]; c != nil {
		s.Decision = c.decisionFor(&letter, l.window)
		s.Decisions = c.decisions
		s.Open = c.openLetters(l.window)
	}
	return s
}

// IsEmpty reports whether a ledger without a limit has neither letters nor decisions.
func (l *Ledger) IsEmpty() bool { return l.size == 0 }
