package ids

import (
	"slices"

	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
)

// Terms are the settings of a rule that a Memory needs.
type Terms struct {
	ID     uint64 // it stays the same if the rule is moved, or gets other options
	Window int64
}

// ForEver is a window without an end.
const ForEver = 1 << 62

// Share is the part of a Memory that holds the ids of one rule. Topics without a rule have one
// for each window.
type Share struct {
	Terms
	runs    runHeap
	len     int
	dropped uint64
	since   int64 // ids that were stored earlier may never have been added
	forgot  int64 // when the newest id was stored that it has forgotten
}

// Len returns the number of ids.
func (s *Share) Len() int { return s.len }

// Dropped returns how many ids were forgotten for lack of room.
func (s *Share) Dropped() uint64 { return s.dropped }

// CompleteSince returns the time since which no stored id of the rule is missing. That may be before its window
// begins.
func (s *Share) CompleteSince() int64 { return max(s.since, s.forgot) }

// SetCompleteSince records that all ids were added which were stored since a time. Earlier ones may be missing.
func (s *Share) SetCompleteSince(at int64) { s.since = at }

// Oldest returns when its oldest id was stored, to the second, or ForEver if it has none.
func (s *Share) Oldest() int64 {
	if s.len == 0 {
		return ForEver
	}
	return s.runs[0].at
}

// NoteClock reports whether the share has forgotten ids too early, since the clock was ahead, and is now set back. From then on,
// it counts as begun now. A step of a fiftieth of the window is no news.
func (s *Share) NoteClock(now int64) (hasLost bool) {
	if s.dropped > 0 || s.forgot <= max(0, now-s.Window+s.Window/50) {
		return false
	}
	s.since, s.forgot = now, 0
	return true
}

// Topic is a topic whose ids are in a Memory.
type Topic struct {
	ID   kafkaid.TopicID
	Name string // empty until Meet is called with it

	share *Share
	open  *Run
	len   int
}

// Shares returns the share of each rule.
func (m *Memory) Shares() []*Share { return m.shares[:m.rules:m.rules] }

// SetRules replaces the rules. ruleOf returns the index of a topic's rule, −1 if it has none. Such a
// topic keeps its ids and its window.
func (m *Memory) SetRules(all []Terms, ruleOf func(topic string) int, now int64) {
	before, runs := make(map[uint64]*Share), m.Runs()
	for _, old := range slices.Backward(m.Shares()) { // of two with one ID, the first counts
		before[old.ID] = old
	}
	m.shares, m.rules, m.ruleOf = make([]*Share, len(all)), len(all), ruleOf
	for i, terms := range all {
		s := &Share{Terms: terms, since: now}
		if old := before[terms.ID]; old != nil {
			s.since, s.dropped = old.CompleteSince(), old.dropped
		}
		m.shares[i] = s
	}
	for _, t := range m.topics {
		old := t.share
		t.share = m.shareOf(t.Name, old.Window)
		t.share.len += t.len
		if t.share.ID != old.ID {
			t.share.since = max(t.share.since, old.CompleteSince())
		}
	}
	for _, r := range runs {
		r.topic.share.runs = append(r.topic.share.runs, r)
	}
	for _, s := range m.shares {
		SortRuns(s.runs)
	}
}

// shareOf returns the share for a topic. window is used if the topic has no rule.
func (m *Memory) shareOf(name string, window int64) *Share {
	if name != "" && m.ruleOf != nil {
		if i := m.ruleOf(name); i >= 0 {
			return m.shares[i]
		}
	}
	for _, s := range m.shares[m.rules:] {
		if s.Window == window {
			return s
		}
	}
	m.shares = append(m.shares, &Share{Window: window, since: m.now})
	return m.shares[len(m.shares)-1]
}

// Meet registers a topic. It must be called before ids of a topic are added or looked for. name is empty if the
// caller does not know it. window is used as long as no rule is known for the topic.
func (m *Memory) Meet(id kafkaid.TopicID, name string, window int64) {
	t := m.topics[id]
	if t == nil {
		t = &Topic{ID: id, Name: name, share: m.shareOf(name, window)}
		m.topics[id] = t
	}
	m.last = t
	if t.Name != "" || name == "" {
		return
	}
	from, to := t.share, m.shareOf(name, window)
	t.Name, t.share = name, to
	if from == to {
		return
	}
	from.runs = slices.DeleteFunc(from.runs, func(r *Run) bool {
		if r.topic == t {
			to.runs.push(r)
		}
		return r.topic == t
	})
	SortRuns(from.runs)
	from.len -= t.len
	to.len += t.len
	to.forgot = max(to.forgot, from.forgot)
	m.Sweep(m.now) // its window may be shorter
}

// topic returns the topic with a topic id. If Meet was not called for it, its ids never expire.
func (m *Memory) topic(id kafkaid.TopicID) *Topic {
	if m.last == nil || m.last.ID != id {
		m.Meet(id, "", ForEver)
	}
	return m.last
}

// Topic returns the topic with a topic id, or nil if the memory does not know it.
func (m *Memory) Topic(id kafkaid.TopicID) *Topic { return m.topics[id] }

// TopicIDs returns the ids of all topics that the memory knows, in any order.
func (m *Memory) TopicIDs() (all []kafkaid.TopicID) {
	for id := range m.topics {
		all = append(all, id)
	}
	return all
}

// Window returns how long the topic's ids are remembered.
func (t *Topic) Window() int64 { return t.share.Window }

// SweepTopics forgets the topics that have no ids, unless they are in use.
func (m *Memory) SweepTopics(inUse map[kafkaid.TopicID]bool) {
	m.last = nil
	for id, t := range m.topics {
		if t.len == 0 && !inUse[id] {
			delete(m.topics, id)
		}
	}
}
