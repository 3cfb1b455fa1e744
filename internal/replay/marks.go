package replay

import "github.com/oncegate/oncegate/internal/recent"

// marks holds a limited number of marks, in two generations. When the newer generation is full, the older
// one is forgotten. The record of a forgotten mark lies before all records of the next generation. So one
// offset for each partition is enough to say which repeats a forgotten mark can affect.
type marks[M any] struct {
	size      int
	now, old  generation[M]
	forgotten recent.Map[scope, int64] // marks for records before this offset are missing; NoOffset until it is known
}

type generation[M any] struct {
	began  uint64 // the number of its first record
	marks  map[row]M
	scopes map[scope]bool   // of all marks that it ever had
	ends   map[uint64]int64 // by Batch.Partition: the end of the first batch that was stored in its time
}

// scope holds the marks of one sender in one partition. The sender is 0 for marks that concern all.
type scope struct{ partition, sender uint64 }

// row identifies a mark: a digest of topic and record key, and a sender.
type row struct{ key, sender uint64 }

func newMarks[M any](size int) marks[M] {
	return marks[M]{size: size, forgotten: recent.Map[scope, int64]{Min: size}}
}

func (m *marks[M]) get(of row) (mark M, ok bool) {
	mark, ok = m.now.marks[of]
	if !ok {
		mark, ok = m.old.marks[of]
	}
	return mark, ok
}

// put sets the mark of a row in a partition. number is that of the current record.
func (m *marks[M]) put(of row, partition, number uint64, mark M) {
	if m.now.marks == nil || max(len(m.now.marks), len(m.now.scopes)) >= m.size {
		m.forgetOld()
		m.old = m.now
		m.now = generation[M]{began: number, marks: make(map[row]M), scopes: make(map[scope]bool), ends: make(map[uint64]int64)}
	}
	delete(m.old.marks, of)
	m.now.marks[of] = mark
	m.now.scopes[scope{partition, of.sender}] = true
}

// replace changes a mark that exists, and does not make it newer.
func (m *marks[M]) replace(of row, mark M) {
	if _, ok := m.now.marks[of]; ok {
		m.now.marks[of] = mark
	} else {
		m.old.marks[of] = mark
	}
}

func (m *marks[M]) remove(of row) {
	delete(m.now.marks, of)
	delete(m.old.marks, of)
}

func (m *marks[M]) forgetOld() {
	if len(m.old.marks) == 0 {
		return
	}
	for s := range m.old.scopes {
		m.forgotten.Put(s, m.now.end(s.partition))
	}
}

func (g *generation[M]) end(partition uint64) int64 {
	if end, ok := g.ends[partition]; ok {
		return end
	}
	return NoOffset
}

// reached records that a batch is stored before the offset end. number is the number of its first record.
func (m *marks[M]) reached(partition, number uint64, end int64) {
	g := &m.now
	if g.ends != nil && number >= g.began && g.end(partition) == NoOffset && len(g.ends) < m.size {
		g.ends[partition] = end
	}
}

// mayHaveForgotten reports whether a forgotten mark may concern a record whose copy lies at or after an offset.
func (m *marks[M]) mayHaveForgotten(s scope, from int64) bool {
	before, ok := m.forgotten.Get(s)
	if !ok {
		return false
	}
	for _, later := range []*generation[M]{&m.old, &m.now} {
		if before == NoOffset {
			before = later.end(s.partition)
		}
	}
	return before == NoOffset || from < before
}
