package ids

// GrowUpTo lets the memory grow to room for so many ids before it forgets any. It never shrinks.
func (m *Memory) GrowUpTo(most int) { m.most = most }

// grow doubles the room, or takes all that is left if that can't be done twice. So the old tables, which exist beside the new
// ones for a moment, never have more than half of the largest size. Entries keep their numbers.
func (m *Memory) grow() {
	room := 2 * m.Room()
	if 2*room > m.most {
		room = m.most
	}
	m.entries, m.next = resized(m.entries, room+2), resized(m.next, room+2)
	if m.longSums != nil {
		m.longSums = resized(m.longSums, room+2)
	}
	oldHeads, oldMask := m.heads, uint32(1)<<m.width-1
	m.heads, m.width = make([]uint32, room), widthFor(room)
	var chain []uint32
	for _, head := range oldHeads {
		chain = chain[:0]
		for n := head & oldMask; n != 0; n = m.entries[n].older {
			chain = append(chain, n)
		}
		for i := len(chain) - 1; i >= 0; i-- { // the copies of an id keep their order
			e := &m.entries[chain[i]]
			e.older = m.link(&e.id, chain[i])
		}
	}
}

// resized is unlike append, which would allocate more than it is asked for.
func resized[T any](old []T, size int) []T {
	all := make([]T, size)
	copy(all, old)
	return all
}

// widthFor returns how many bits the number of an entry has.
func widthFor(room int) (width uint) {
	for (room+1)>>width > 0 {
		width++
	}
	return width
}

// Limit returns the number of ids from which a memory that may grow to most ids admits no new ones. The rest is for
// batches that were admitted, and have no claim yet.
func Limit(most int) int { return most - most/16 }

// Fill returns how much of its Limit the table's memory uses, with the pending ids. It is 0 if the memory forgets its oldest
// ids instead.
func (t *Table) Fill() float64 {
	if t.memory == nil || t.memory.most == 0 {
		return 0
	}
	return float64(t.memory.len+t.pending.len) / float64(Limit(t.memory.most))
}

// Admits reports whether a batch may be submitted, so that no id has to be forgotten early. ahead is the number of records that
// are admitted together with it. A full memory still admits repeats and retries: they need no room, and their clients must learn
// that they are stored.
func (t *Table) Admits(batch []Record, ahead int) bool {
	m := t.memory
	if m == nil || m.most == 0 {
		return true
	}
	if used := m.len + t.pending.len + ahead; used < Limit(m.most) && used+len(batch) <= m.most {
		return true
	}
	for i := range batch {
		id := batch[i].ID
		if _, isStored := m.Find(id); !isStored && id != (ID{}) && t.PendingIn(id) == nil {
			return false
		}
	}
	return true
}
