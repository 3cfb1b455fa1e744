package ids

// Ids are at random places in the memory, so nearly each one is a miss in the processor's cache. A loop that
// decides on ids waits for these misses one after the other. The loops here only read what such a loop
// will need. Nothing depends on their reads, so the processor waits for many at once. They change no
// result. They keep the sum of what they read, or the compiler would remove them.

// maxWarmed is how many ids are read ahead. More would push each other out of the cache.
const maxWarmed = 128

// toWarm returns the records that a loop should read ahead in this iteration. Usually it returns none.
func toWarm(step int, left []Record) []Record {
	if step%maxWarmed != 0 {
		return nil
	}
	return left[:min(len(left), maxWarmed)]
}

// warm reads ahead for ids that are looked for, set or removed.
func (p *pendingIDs) warm(some []Record) {
	for i := 0; i < len(some) && p.len > 0; i++ {
		p.read += *p.head(&some[i].ID)
	}
}

// warmToAdd reads ahead for ids that are added. m may be nil.
func (m *Memory) warmToAdd(some []Record) {
	if m != nil && len(some) > 0 {
		read := m.read
		for i := range some {
			read += *m.head(&some[i].ID)
		}
		m.read = read
	}
}

// warmToFind reads ahead for ids that are looked for. m may be nil.
func (m *Memory) warmToFind(some []Record) {
	if m != nil && len(some) > 0 {
		m.warmChains(some)
	}
}

func (m *Memory) warmChains(some []Record) {
	m.warmToAdd(some)
	var links [maxWarmed]uint32
	for i := range some {
		links[i] = m.chain(&some[i].ID)
	}
	m.follow(links[:len(some)])
}

// follow reads several chains together: the first entry of each, then the second, and so on.
func (m *Memory) follow(links []uint32) {
	for range maxFollowed {
		left := 0
		for _, n := range links {
			links[left] = n
			left += int((uint64(n) + 1<<32 - 1) >> 32) // 1 unless n is 0, without a branch
		}
		links = links[:left]
		for i, n := range links {
			links[i] = m.entries[n].older
		}
	}
}

// maxFollowed is how many entries of a chain are read ahead. Few have more.
const maxFollowed = 4

// warmRun reads ahead for the ids of a run that are forgotten next.
func (m *Memory) warmRun(r *Run) {
	m.warmed = min(r.Len(), maxWarmed)
	var links [maxWarmed]uint32
	for n, i := r.first, 0; i < m.warmed; n, i = m.next[n], i+1 {
		links[i] = m.hash(&m.entries[n].id)
	}
	for i, hash := range links[:m.warmed] {
		links[i] = m.newest(m.heads[hash])
	}
	m.follow(links[:m.warmed])
}
