package idtable

import "github.com/oncegate/oncegate/proxy/step/topics"

// This file remembers where the partitions' logs end, so that no connection has to ask a broker again. Each new slot notes that
// offset, and a later search for the slot's batch begins there.

// logEnds has a lower bound for the end of each partition's log. An old bound is forgotten, since other producers may have
// written more after it than a search reads.
type logEnds struct{ current, previous map[topics.Partition]int64 }

// age forgets the bounds that were not renewed since its last call, so that no search begins too far back.
func (e *logEnds) age() {
	e.previous = e.current
	e.current = make(map[topics.Partition]int64)
}

// LogEnd returns a lower bound for the offset of a partition's next batch. If none is known, the caller must ask the leader.
func (table *Table) LogEnd(partition topics.Partition) (offset int64, known bool) {
	table.mu.Lock()
	defer table.mu.Unlock()
	offset, known = table.logEnds.current[partition]
	if !known {
		offset, known = table.logEnds.previous[partition]
	}
	return offset, known
}

// NoteLogEnd records that a partition's log reaches at least to an offset, so that the search for a later slot can begin there.
func (table *Table) NoteLogEnd(partition topics.Partition, offset int64) {
	table.mu.Lock()
	defer table.mu.Unlock()
	table.logEnds.current[partition] = max(table.logEnds.current[partition], offset)
}
