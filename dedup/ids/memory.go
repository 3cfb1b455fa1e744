package ids

import "github.com/oncegate/oncegate/internal/kafka/kafkaid"

// Memory remembers where ids are stored, for all rules together. Each rule has a Share of it, with
// a separate window. One share may take all the room. When there is none left, and the memory can't
// grow, the largest share forgets its oldest id. So a busy rule never pushes out the ids of a quiet one.
//
// Ids belong to their topics, and a topic belongs to the share of its rule. So the rules can change
// without the loss of an id. All times are milliseconds on the caller's clock.
type Memory struct {
	entries  []entry   // numbered from 1; entry.older is the number of the next one with the same hash
	next     []uint32  // for each entry: the next one of its Run, or the next free one; but see endOfRun
	heads    []uint32  // for each hash: the number of its newest entry, and above that a filter (see bit)
	width    uint      // how many bits a number has
	longSums []LongSum // for each entry; nil until an id has one
	used     uint32    // entries beyond this one were never used
	free     uint32
	len      int
	most     int // see GrowUpTo

	topics  map[kafkaid.TopicID]*Topic
	last    *Topic // the one that was used last; it may be nil
	shares  []*Share
	rules   int                    // the number of shares that belong to rules; they come first
	ruleOf  func(topic string) int // see SetRules
	runs    int                    // in all shares
	started uint64                 // how many runs were ever started

	warmed int    // how many of the ids that are forgotten next are in the cache
	read   uint32 // see warm.go

	now       int64
	tag       int
	added     uint64
	dropped   uint64
	since     int64 // see SetCompleteSince
	droppedAt int64 // when the newest id was stored that was dropped
}

// NewMemory returns a memory for up to room ids. Each id takes IDBytes. Once a record with a LongSum is added,
// each id also takes the size of a LongSum.
func NewMemory(room int, now int64) *Memory {
	// No entry has the number 0. One more is needed, since an id is added before the oldest one is forgotten.
	return &Memory{
		entries: make([]entry, room+2), next: make([]uint32, room+2), heads: make([]uint32, max(1, room)),
		topics: make(map[kafkaid.TopicID]*Topic), now: now, since: now, width: widthFor(room),
	}
}

// Len returns the number of ids.
func (m *Memory) Len() int { return m.len }

// Room returns how many ids there is room for.
func (m *Memory) Room() int { return len(m.entries) - 2 }

// Added returns how many ids were ever added.
func (m *Memory) Added() uint64 { return m.added }

// Dropped returns how many ids were forgotten for lack of room.
func (m *Memory) Dropped() uint64 { return m.dropped }

// CompleteSince returns the time since which no stored id is missing, except those whose window is over.
func (m *Memory) CompleteSince() int64 { return max(m.since, m.droppedAt) }

// SetCompleteSince records that all ids were added that were stored since a time. See CompleteSince.
func (m *Memory) SetCompleteSince(at int64) { m.since = at }

// SetTime sets when the next ids count as stored. It may go back, for ids that were stored earlier.
func (m *Memory) SetTime(at int64) { m.now = at }

// SetTag sets the Run.Tag of the next ids.
func (m *Memory) SetTag(tag int) { m.tag = tag }

func (m *Memory) hash(id *ID) uint32 {
	return uint32(uint64(uint32(id[0])) * uint64(len(m.heads)) >> 32)
}

func (m *Memory) head(id *ID) *uint32 { return &m.heads[m.hash(id)] }

// bit returns an id's bit in the filter of its head. Every entry in the head's chain has its bit set
// there. So most new ids are recognised without reading an entry, which is seldom in the processor's
// cache. bit returns 0 if the entry numbers leave no room for a filter.
func (m *Memory) bit(id *ID) uint32 {
	return 1 << (m.width + uint(id[0]>>32*uint64(32-m.width)>>32))
}

// newest returns the number in a head.
func (m *Memory) newest(head uint32) uint32 { return head & (1<<m.width - 1) }

// chain returns the newest entry with an id's hash, or 0 if the filter shows that none has the id.
func (m *Memory) chain(id *ID) uint32 {
	head := *m.head(id)
	n := m.newest(head)
	if m.bit(id)&^head != 0 {
		n = 0
	}
	return n
}

func (m *Memory) place(n uint32) Place {
	at := m.entries[n].place()
	if m.longSums != nil {
		at.LongSum = m.longSums[n]
	}
	return at
}

// Find returns where an id is stored.
func (m *Memory) Find(id ID) (at Place, ok bool) {
	for n := m.chain(&id); n != 0; n = m.entries[n].older {
		if m.entries[n].id == id {
			return m.place(n), true
		}
	}
	return Place{}, false
}

// Copies returns the places of an id's newest copies.
func (m *Memory) Copies(id ID) (all []Place) {
	const maxCopies = 64 // each may cost a read. Only a wrong id has more
	for n := m.chain(&id); n != 0 && len(all) < maxCopies; n = m.entries[n].older {
		if m.entries[n].id == id {
			all = append(all, m.place(n))
		}
	}
	return all
}

// IsAt reports whether one of an id's copies lies at this very place.
func (m *Memory) IsAt(id ID, partition int32, offset int64) bool {
	for n := m.chain(&id); n != 0; n = m.entries[n].older {
		if at := m.entries[n].place(); m.entries[n].id == id && at.Partition == partition && at.Offset == offset {
			return true
		}
	}
	return false
}

// original returns where the id of r is stored. A log may hold an id several times, from before there was
// a rule. Then original prefers a copy with the same content.
func (m *Memory) original(r *Record) (at Place, ok bool) {
	if n := m.originalEntry(r); n != 0 {
		return m.place(n), true
	}
	return Place{}, false
}

// originalEntry returns the number of the entry for r's id, or 0 if there is none. Of several, it takes the
// newest whose content does not differ from r's, so that a true repeat is no conflict. If all differ, it takes
// the oldest.
func (m *Memory) originalEntry(r *Record) (found uint32) {
	for n := m.chain(&r.ID); n != 0; n = m.entries[n].older {
		if m.entries[n].id == r.ID {
			found = n
			if !r.Differs(m.place(n)) {
				break
			}
		}
	}
	return found
}

// Describe is original, and also returns the second from which the id's window counts.
func (m *Memory) Describe(r *Record) (at Place, storedAt int64, ok bool) {
	n := m.originalEntry(r)
	if n == 0 {
		return Place{}, 0, false
	}
	return m.place(n), m.timeOf(n), true
}

// Add adds an id. topic is the topic id.
func (m *Memory) Add(topic kafkaid.TopicID, id ID, at Place) {
	m.add(m.topic(topic), &Record{ID: id, Sum: at.Sum, LongSum: at.LongSum}, at.Partition, at.Offset)
}

// add adds the id of a record. It takes no Place, since making and copying one would double its time.
func (m *Memory) add(t *Topic, rec *Record, partition int32, offset int64) {
	n := m.free
	if n != 0 {
		m.free = m.next[n]
	} else {
		m.used++
		n = m.used
	}
	m.entries[n].set(&rec.ID, partition, offset, rec.Sum, m.link(&rec.ID, n))
	if m.longSums == nil && rec.LongSum != (LongSum{}) {
		m.longSums = make([]LongSum, len(m.entries))
	}
	if m.longSums != nil {
		m.longSums[n] = rec.LongSum
	}
	r := m.openRun(t)
	if r.len == 0 {
		r.first = n
	} else {
		m.next[r.last] = n
	}
	r.last, r.at = n, max(r.at, m.now)
	m.next[n] = endOfRun | uint32(r.at/1000)
	r.len++
	t.len++
	t.share.len++
	m.added++
	m.len++
	switch {
	case m.len <= m.Room():
	case m.Room() < m.most:
		m.grow()
	default:
		m.drop()
	}
}

// link makes entry n the newest one of an id's hash. It returns the one that was the newest.
func (m *Memory) link(id *ID, n uint32) (older uint32) {
	head := m.head(id)
	older = m.newest(*head)
	*head = *head ^ older | m.bit(id) | n
	return older
}

// drop forgets the oldest id of the largest share.
func (m *Memory) drop() {
	s := m.shares[0]
	for _, other := range m.shares[1:] {
		if other.len > s.len {
			s = other
		}
	}
	s.dropped++
	m.dropped++
	m.droppedAt = max(m.droppedAt, s.runs[0].at)
	m.forgetOldest(s)
}

// forgetOldest forgets the oldest id of a share.
func (m *Memory) forgetOldest(s *Share) {
	r := s.runs[0]
	m.warmed--
	if m.warmed <= 0 {
		m.warmRun(r)
	}
	n := r.first
	m.unlink(n)
	r.first = m.next[n]
	m.next[n] = m.free
	m.free = n
	s.forgot = max(s.forgot, r.at)
	r.topic.len--
	s.len--
	m.len--
	r.len--
	if r.len == 0 {
		m.endOldestRun(s)
	}
}

// unlink takes an entry out of its chain, and rebuilds the filter for the others.
func (m *Memory) unlink(n uint32) {
	head := m.head(&m.entries[n].id)
	first, filter := m.newest(*head), uint32(0)
	for link := &first; *link != 0; {
		if e := &m.entries[*link]; *link == n {
			*link = e.older
		} else {
			filter |= m.bit(&e.id)
			link = &e.older
		}
	}
	*head = filter | first
}

// Sweep forgets the ids whose window is over. It must be called regularly.
func (m *Memory) Sweep(now int64) {
	m.now = now
	for _, s := range m.shares {
		for s.len > 0 && s.runs[0].at < now-s.Window {
			m.forgetOldest(s)
		}
	}
}
