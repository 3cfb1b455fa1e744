package replay

import "github.com/oncegate/oncegate/internal/recent"

// entries is a map of limited size, in two generations. When the newer generation is full, the older
// one is forgotten. The record of a forgotten entry lies before all records of the next generation. So one
// offset for each partition is enough to say which repeats a forgotten entry can affect.
type entries[E any] struct {
	size         int
	current, old generation[E]
	forgotten    recent.Map[scope, int64] // entries for records before this offset are missing; NoOffset until it is known
}

type generation[E any] struct {
	began   uint64 // the number of its first record
	entries map[entryKey]E
	scopes  map[scope]bool   // of all entries that the generation ever had
	ends    map[uint64]int64 // by Batch.Partition: the end of the first batch that was stored during the generation
}

// scope holds the entries of one sender in one partition.
type scope struct{ partition, sender uint64 }

// entryKey identifies an entry: a digest of topic and record key, and a sender.
type entryKey struct{ recordKey, sender uint64 }

func newEntries[E any](size int) entries[E] {
	return entries[E]{size: size, forgotten: recent.Map[scope, int64]{Min: size}}
}

func (m *entries[E]) get(key entryKey) (entry E, ok bool) {
	entry, ok = m.current.entries[key]
	if !ok {
		entry, ok = m.old.entries[key]
	}
	return entry, ok
}

// put sets an entry in a partition. number is that of the current record.
func (m *entries[E]) put(key entryKey, partition, number uint64, entry E) {
	if m.current.entries == nil || max(len(m.current.entries), len(m.current.scopes)) >= m.size {
		m.forgetOld()
		m.old = m.current
		m.current = generation[E]{began: number, entries: make(map[entryKey]E), scopes: make(map[scope]bool), ends: make(map[uint64]int64)}
	}
	delete(m.old.entries, key)
	m.current.entries[key] = entry
	m.current.scopes[scope{partition, key.sender}] = true
}

// replace changes an entry that exists, and does not make it newer.
func (m *entries[E]) replace(key entryKey, entry E) {
	if _, ok := m.current.entries[key]; ok {
		m.current.entries[key] = entry
	} else {
		m.old.entries[key] = entry
	}
}

func (m *entries[E]) forgetOld() {
	if len(m.old.entries) == 0 {
		return
	}
	for s := range m.old.scopes {
		m.forgotten.Put(s, m.current.end(s.partition))
	}
}

func (g *generation[E]) end(partition uint64) int64 {
	if end, ok := g.ends[partition]; ok {
		return end
	}
	return NoOffset
}

// noteStored records that a batch is stored before the offset end. number is the number of its first record.
func (m *entries[E]) noteStored(partition, number uint64, end int64) {
	g := &m.current
	if g.ends != nil && number >= g.began && g.end(partition) == NoOffset && len(g.ends) < m.size {
		g.ends[partition] = end
	}
}

// mayHaveForgotten reports whether a forgotten entry may concern a record whose copy lies at or after an offset.
func (m *entries[E]) mayHaveForgotten(s scope, from int64) bool {
	before, ok := m.forgotten.Get(s)
	if !ok {
		return false
	}
	for _, later := range []*generation[E]{&m.old, &m.current} {
		if before == NoOffset {
			before = later.end(s.partition)
		}
	}
	return before == NoOffset || from < before
}
