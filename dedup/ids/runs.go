package ids

import (
	"cmp"
	"slices"
)

// Run holds the ids of one topic that a Memory got at about the same time. They share one timestamp, since
// a timestamp for each id would take too much room.
type Run struct {
	topic       *Topic
	number      uint64 // runs that began in the same millisecond keep their order
	began, at   int64  // when its first and its last id were stored
	first, last uint32
	len         int32
	tag         int32
}

// Topic returns the topic of the run's ids.
func (r *Run) Topic() *Topic { return r.topic }

// At returns when the last of its ids was stored.
func (r *Run) At() int64 { return r.at }

// Len returns the number of its ids.
func (r *Run) Len() int { return int(r.len) }

// Tag returns the number that the caller has set with Memory.SetTag.
func (r *Run) Tag() int { return int(r.tag) }

const (
	// runTime is how long a run takes new ids. So an id may be known for that much longer than its window.
	runTime = 1000
	// With more than maxRuns runs, a run takes new ids for a fixed fraction of its window. That limits the
	// memory for many slow topics.
	maxRuns       = 100_000
	runsPerWindow = 1000
	// maxRunLen limits the way from an id to the end of its run.
	maxRunLen = 1024
)

// An entry has no room for its time. But the last one of a run has no next one. So Memory.next has endOfRun for it, and the
// low bits of the run's time in seconds.
const endOfRun = 1 << 31

// timeOf returns Run.At for an entry, rounded down to a second.
func (m *Memory) timeOf(n uint32) int64 {
	for n&endOfRun == 0 {
		n = m.next[n]
	}
	now := m.now / 1000
	later := int32((n-uint32(now))<<1) >> 1 // the difference of two numbers with 31 bits, which may be negative
	return (now + int64(later)) * 1000
}

// openRun returns the run for a topic's next id.
func (m *Memory) openRun(t *Topic) *Run {
	span := int64(runTime)
	if m.runs > maxRuns {
		span = max(span, t.share.Window/runsPerWindow)
	}
	if r := t.open; r != nil && r.Tag() == m.tag && m.now >= r.began && m.now-r.began < span && r.len < maxRunLen {
		return r
	}
	m.runs++
	m.started++
	t.open = &Run{topic: t, number: m.started, began: m.now, at: m.now, tag: int32(m.tag)}
	t.share.runs.push(t.open)
	return t.open
}

// endOldestRun removes the oldest run of a share. It must be empty.
func (m *Memory) endOldestRun(s *Share) {
	m.runs--
	r := s.runs.pop()
	if r.topic.open == r {
		r.topic.open = nil
	}
}

// Runs returns all runs, in any order. They are valid until the memory is changed.
func (m *Memory) Runs() []*Run {
	all := make([]*Run, 0, m.runs)
	for _, s := range m.shares {
		all = append(all, s.runs...)
	}
	return all
}

// SortRuns puts the oldest run first.
func SortRuns(all []*Run) { slices.SortFunc(all, compareRuns) }

func compareRuns(a, b *Run) int {
	return cmp.Or(cmp.Compare(a.began, b.began), cmp.Compare(a.number, b.number))
}

// Each calls f for each id of a run, oldest first.
func (m *Memory) Each(r *Run, f func(ID, Place)) {
	for n, left := r.first, r.len; left > 0; n, left = m.next[n], left-1 {
		f(m.entries[n].id, m.place(n))
	}
}

// runHeap is a binary heap with the oldest run first. A sorted list is a valid heap. A queue is not enough, since
// ids that are read from a log come in any order.
type runHeap []*Run

func (h *runHeap) push(r *Run) {
	i := len(*h)
	all := append(*h, r)
	for ; i > 0 && compareRuns(r, all[(i-1)/2]) < 0; i = (i - 1) / 2 {
		all[i] = all[(i-1)/2]
	}
	all[i] = r
	*h = all
}

func (h *runHeap) pop() (oldest *Run) {
	all, n, i := *h, len(*h)-1, 0
	oldest, last := all[0], all[n]
	for child := 1; child < n; i, child = child, 2*child+1 {
		if child+1 < n && compareRuns(all[child+1], all[child]) < 0 {
			child++
		}
		if compareRuns(last, all[child]) < 0 {
			break
		}
		all[i] = all[child]
	}
	all[i], all[n] = last, nil
	*h = all[:n]
	return oldest
}
