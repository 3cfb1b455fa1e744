package restore

import (
	"math"
	"slices"
)

// message is a letter, or a message of the topic.
type message struct {
	id        [2]uint64 // a digest; zero if it has none
	recordKey string
	timestamp int64
	// ruleIDs are its ids under the rules that have left letters out, if the topic is compacted. A letter has only
	// that of its own rule, which is also the id of its first copy.
	ruleIDs [][2]uint64
}

func (m message) hasID() bool { return m.id != [2]uint64{} }

// isLater reports whether a letter was surely sent after a stored message. Within a millisecond, that is known only
// of its first copy.
func (m message) isLater(stored message) bool {
	isFirstCopy := slices.ContainsFunc(m.ruleIDs, func(id [2]uint64) bool { return slices.Contains(stored.ruleIDs, id) })
	return m.timestamp > stored.timestamp || m.timestamp == stored.timestamp && isFirstCopy
}

// choice is what becomes of a letter.
type choice uint8

const (
	restored choice = iota
	known
	outdated
)

// chooser decides which letters are put back. It is told of all letters, then of the topic's messages, and then
// asked about each letter. Its memory grows only with the letters.
//
// On a compacted topic, each record key must end with the value that was sent last. So a letter stays out unless
// it is surely later than the stored message. It also stays out if compaction has removed its first copy: it may be a
// true repeat of that, or its record key may be deleted. Once a letter is put back, those after it follow.
type chooser struct {
	compacted bool
	// byContent says that the id is made of record key and content. On a compacted topic, a known one may then
	// be a return to an earlier value.
	byContent bool

	isStored map[[2]uint64]bool
	hasFirst map[[2]uint64]bool // by the rule's id
	rows     map[string]*row    // by record key, if the topic is compacted
}

// row is what a compacted topic holds for a record key.
type row struct {
	last     message // the newest in the log
	restored bool    // it is a letter
}

func newChooser(compacted, byContent bool) *chooser {
	return &chooser{
		compacted: compacted, byContent: byContent,
		isStored: make(map[[2]uint64]bool), hasFirst: make(map[[2]uint64]bool), rows: make(map[string]*row),
	}
}

// expect notes a letter.
func (c *chooser) expect(m message) {
	if m.hasID() {
		c.isStored[m.id] = false
	}
	if c.compacted {
		c.rows[m.recordKey] = &row{last: message{timestamp: math.MinInt64}}
	}
	for _, id := range m.ruleIDs {
		c.hasFirst[id] = false
	}
}

// stored notes a message of the topic.
func (c *chooser) stored(m message) {
	if _, expected := c.isStored[m.id]; expected {
		c.isStored[m.id] = true
	}
	for _, id := range m.ruleIDs {
		if _, expected := c.hasFirst[id]; expected {
			c.hasFirst[id] = true
		}
	}
	if r := c.rows[m.recordKey]; r != nil {
		r.last = m
	}
}

// choose decides on the next letter.
func (c *chooser) choose(m message) choice {
	r, isKnown := c.rows[m.recordKey], c.isStored[m.id]
	switch {
	case r == nil && isKnown:
		return known
	case r == nil:
	case m.hasID() && m.id == r.last.id, isKnown && !r.restored && !c.byContent:
		return known
	case !isKnown && !slices.ContainsFunc(m.ruleIDs, func(id [2]uint64) bool { return c.hasFirst[id] }):
		return outdated
	case !r.restored && !m.isLater(r.last):
		return outdated
	default:
		*r = row{last: m, restored: true}
	}
	if m.hasID() {
		c.isStored[m.id] = true
	}
	return restored
}
