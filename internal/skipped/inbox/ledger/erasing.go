package ledger

import "slices"

// Fate says what a purge may do with a letter or a decision.
type Fate uint8

// The fates.
const (
	Undecided Fate = iota // it stays: it is a letter that no decision covers, or its conflict is open
	Recent                // it stays, since a decision on its conflict still covers retries
	Erasable
)

// FateOf returns the fate of a letter, flagged or not, or of a decision. A conflict is erased as a whole: without its decision, a
// letter would be open again, and without its letter, a dismissal could not be taken back. Unless the fate is Undecided, it can be
// erased after the time until.
func (l *Ledger) FateOf(record Letter, isDecision bool, now int64) (_ Fate, until int64) {
	c := l.conflicts[record.Keys[0]]
	switch {
	case c == nil, len(c.openLetters(l.window)) > 0, !slices.ContainsFunc(c.decisions, func(d Decision) bool { return c.holds(&d) }):
		return Undecided, 0
	case !isDecision && c.decisionFor(&record, l.window) == nil:
		return Undecided, 0
	}
	for _, d := range c.decisions {
		until = max(until, d.Time+l.window)
	}
	if now <= until {
		return Recent, until
	}
	return Erasable, until
}
