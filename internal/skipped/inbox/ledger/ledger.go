// Package ledger decides which conflicts are open. It is a pure core, for the running Oncegates and the tools alike.
//
// A conflict is a topic, an id and the compared values, under the current rule. It is open while it has a letter that is flagged as
// differing, and that no decision covers. A decision covers the earlier letters, and retries for one window after it.
//
// A ledger gets the flagged letters and the decisions of each partition in their order. The order of the partitions does not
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
	covers    covers            // of pages[0]; it outlasts a pass
	isPartial bool              // some are missing until the next pass
	isFull    bool              // some were left out in this pass, for lack of room
	isResting bool              // see Rest
	pages     []page
	ends      map[int32]int64 // by partition: the offset after the last record of any pass
}

// New returns a ledger that only counts, and keeps about limit open letters in memory. With a limit of 0, it keeps all records.
func New(current Terms, window int64, limit int) *Ledger {
	l := &Ledger{window: window, limit: limit, terms: []Terms{current}, pages: []page{{}}, ends: make(map[int32]int64), covers: newCovers()}
	l.beginPass()
	return l
}

func (l *Ledger) beginPass() {
	l.conflicts, l.size = make(map[Key]*conflict), 0
	l.termsInPass = len(l.terms)
	l.isPartial, l.isFull, l.isResting, l.covers.hasGrown = false, false, false, false
}

// Terms returns the terms under which each letter needs a key.
func (l *Ledger) Terms() []Terms { return l.terms[:l.termsInPass] }

// AddLetter adds a letter that is flagged as differing.
func (l *Ledger) AddLetter(letter Letter) {
	if l.isResting && l.Tally().Open > MaxCount { // it can only raise the count
		return
	}
	if l.note(&letter) && !l.covers.has(&letter) {
		l.change(letter.Keys[0], func(c *conflict) { c.add(letter) })
	}
}

// AddDecision adds a decision that was made under some terms.
func (l *Ledger) AddDecision(d Decision, made Terms) {
	d.isVoid = d.Outcome == Stored && d.IsInferred && !l.terms[0].inherits(made)
	if !d.isVoid {
		d.terms = l.indexOf(made)
	}
	switch key := d.Keys[0]; {
	case !l.note(&d.Letter):
	case l.limit == 0, l.covers.reopened[key]:
		l.change(key, func(c *conflict) { c.decisions = append(c.decisions, d) })
	case d.Outcome == Reopened: // the letters that it opens again are forgotten
		l.covers.reopened[key], l.isPartial = true, true
	case d.isVoid, d.terms >= len(d.Keys): // new terms take another pass
	default:
		l.covers.add(&d, l.window)
		if l.conflicts[key] != nil {
			l.change(key, func(c *conflict) {
				c.letters = slices.DeleteFunc(c.letters, func(letter Letter) bool { return d.covers(&letter, l.window) })
			})
		}
	}
	if l.limit > 0 && l.covers.size() > coversPerRecord*l.limit {
		l.split()
	}
}

// note notes a record, and reports whether its conflict belongs into memory.
func (l *Ledger) note(record *Letter) bool {
	key := record.Keys[0]
	if record.Offset >= l.ends[record.Partition] {
		l.ends[record.Partition] = record.Offset + 1
		l.pageOf(key).isCounted = false
	}
	l.isPartial = l.isPartial || l.isResting
	return l.pages[0].has(key) && !l.isResting
}

// change calls f with a conflict, unless that has no room.
func (l *Ledger) change(key Key, f func(*conflict)) {
	c := l.conflicts[key]
	if c == nil {
		// Once one is left out, all new ones are. Otherwise a conflict could get only its later records.
		if l.isFull = l.isFull || l.limit > 0 && l.size >= l.limit; l.isFull {
			return
		}
		c = new(conflict)
		l.conflicts[key] = c
	}
	l.size -= c.size()
	f(c)
	l.size += c.size()
	if c.size() == 0 {
		delete(l.conflicts, key)
	}
}

// Bytes returns about how much memory the ledger takes.
func (l *Ledger) Bytes() int64 {
	const perRecord, perCover = 240, 32
	return int64(l.size*perRecord + l.covers.size()*perCover)
}

// Rest frees that memory, and keeps the count. The next record then takes another pass.
func (l *Ledger) Rest() {
	l.conflicts, l.size, l.covers = make(map[Key]*conflict), 0, newCovers()
	l.isResting, l.isPartial = true, l.isPartial || !l.pages[0].isCounted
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
	if len(l.pages) > 1 || l.covers.size() > 0 || l.isResting { // these need a new count, and all may fit into one page now
		l.pages, l.covers, l.isPartial = []page{{}}, newCovers(), true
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
