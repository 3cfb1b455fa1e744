package ledger

import "slices"

// Key is a digest of a letter's topic, id and compared values. A conflict and its retries have the same.
type Key [2]uint64

// Place is a position in the dead-letter topic.
type Place struct {
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
}

// Letter is a dead letter.
type Letter struct {
	Place
	// MovedBy is how many offsets later than at first it lies, since a purge has written it again. It keeps its order and its time.
	MovedBy int64
	Time    int64  // in milliseconds
	Topic   string // where its client sent it
	Keys    []Key  // one under each of Ledger.Terms. The first names its conflict
}

// isBefore goes by the offsets where it can, since a letter may have its client's time.
func (l *Letter) isBefore(other *Letter) bool {
	if l.Partition == other.Partition {
		return l.Offset-l.MovedBy < other.Offset-other.MovedBy
	}
	return l.Time < other.Time
}

// Outcome says what was decided.
type Outcome string

// The outcomes.
const (
	Stored    Outcome = "stored"
	Dismissed Outcome = "dismissed"
	Reopened  Outcome = "reopened"
)

// Decision is a copy of a letter, with its own place and time.
type Decision struct {
	Letter
	Outcome    Outcome
	IsInferred bool // see Terms.inherits

	terms  int  // the index of the key in which a letter must equal it, besides the first
	isVoid bool // it does not count under the current rule
}

// covers reports whether a letter of its conflict is closed by the decision, if that holds.
func (d *Decision) covers(l *Letter, window int64) bool {
	return d.Keys[d.terms] == l.Keys[d.terms] && (l.isBefore(&d.Letter) || l.Time-window <= d.Time)
}

// conflict has the letters and decisions with one key.
type conflict struct {
	letters   []Letter // see add
	decisions []Decision
}

func (c *conflict) size() int { return len(c.letters) + len(c.decisions) }

// add adds a letter. A sender may retry for ever, so of equal letters in one partition it keeps only the last one, and the one
// with the latest time. These are the last that a decision covers.
func (c *conflict) add(l Letter) {
	isEqual := func(old Letter) bool { return old.Partition == l.Partition && slices.Equal(old.Keys, l.Keys) }
	latest := l.Time
	for _, old := range c.letters {
		if isEqual(old) {
			latest = max(latest, old.Time)
		}
	}
	c.letters = slices.DeleteFunc(c.letters, func(old Letter) bool {
		return isEqual(old) && (old.Time < latest || old.Time == l.Time)
	})
	c.letters = append(c.letters, l)
}

// decisionFor returns the last decision that covers a letter, or nil.
func (c *conflict) decisionFor(l *Letter, window int64) (last *Decision) {
	for i := range c.decisions {
		d := &c.decisions[i]
		if d.covers(l, window) && c.holds(d) && (last == nil || last.isBefore(&d.Letter)) {
			last = d
		}
	}
	return last
}

// holds reports whether a decision closes anything.
func (c *conflict) holds(d *Decision) bool {
	takesBack := func(later Decision) bool { return later.Outcome == Reopened && d.isBefore(&later.Letter) }
	return d.Outcome != Reopened && !d.isVoid && !slices.ContainsFunc(c.decisions, takesBack)
}

// openLetters returns those of the kept letters that no decision covers.
func (c *conflict) openLetters(window int64) (open []Letter) {
	for i := range c.letters {
		if c.decisionFor(&c.letters[i], window) == nil {
			open = append(open, c.letters[i])
		}
	}
	return open
}
