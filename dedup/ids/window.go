package ids

// Window remembers where the newest ids are stored, and forgets them in the order in which
// they came. Memory does that for several rules.
type Window struct {
	entries []entry // a ring; entry n is at n % len(entries)
	// heads has the number of the newest entry for each hash. From there, entry.older leads to
	// the others. Links to forgotten entries stay. They are recognised by their numbers.
	heads      []uint32
	longSums   []LongSum // beside entries; nil until an id has one
	begin, end uint64    // the numbers of the oldest entry, and of the next one

	checkpoints []checkpoint // when entries were added, oldest first
	dropped     uint64       // ids that were forgotten for lack of room
}

// IDBytes is the memory that each id takes at most, and LongSumIDBytes the same with its LongSum.
const (
	IDBytes        = 40
	LongSumIDBytes = 46
)

type entry struct {
	id        ID
	offset    int64 // and Place.Sum in the low 16 bits
	partition int32
	older     uint32 // the low bits of the number of the next older entry with the same hash
}

func (e *entry) set(id *ID, partition int32, offset int64, sum uint16, older uint32) {
	e.id = *id
	e.offset = offset<<16 | int64(sum)
	e.partition = partition
	e.older = older
}

func (e *entry) place() Place {
	return Place{Partition: e.partition, Offset: e.offset >> 16, Sum: uint16(e.offset)}
}

// place returns the place in the entry with a number.
func (w *Window) place(number uint64) Place {
	i := number % uint64(len(w.entries))
	at := w.entries[i].place()
	if w.longSums != nil {
		at.LongSum = w.longSums[i]
	}
	return at
}

// checkpoint says that all entries before end had been added at a time.
type checkpoint struct {
	end uint64
	at  int64
}

// NewWindow returns a window for up to room ids.
func NewWindow(room int) *Window {
	heads := 1
	for heads < room {
		heads *= 2
	}
	// Numbers begin with 1, so that the zero value of a link leads to no entry.
	return &Window{entries: make([]entry, room), heads: make([]uint32, heads), begin: 1, end: 1}
}

// Len returns the number of ids.
func (w *Window) Len() int { return int(w.end - w.begin) }

// Next returns the number of the next id. Ids are numbered in the order in which they come.
func (w *Window) Next() uint64 { return w.end }

// Oldest returns the number of the oldest id that is not forgotten.
func (w *Window) Oldest() uint64 { return w.begin }

// Each calls f for each id from a number on.
func (w *Window) Each(from uint64, f func(ID, Place)) {
	for n := max(from, w.begin); n < w.end; n++ {
		e := &w.entries[n%uint64(len(w.entries))]
		f(e.id, w.place(n))
	}
}

// Stored is an id that was stored at a time on the caller's clock.
type Stored struct {
	ID ID
	Place
	At int64
}

func (w *Window) head(id ID) *uint32 { return &w.heads[id[0]&uint64(len(w.heads)-1)] }

// at returns the entry with the number that has these low bits, and how many entries ago it
// was added. It returns nil if that entry is forgotten.
func (w *Window) at(number uint32) (e *entry, ago uint32) {
	ago = uint32(w.end) - number
	if ago == 0 || uint64(ago) > w.end-w.begin {
		return nil, 0
	}
	return &w.entries[(w.end-uint64(ago))%uint64(len(w.entries))], ago
}

// Find returns where an id is stored.
func (w *Window) Find(id ID) (at Place, ok bool) {
	at, number := w.Newest(id)
	return at, number != 0
}

// Newest returns the place and the number with which an id was last added. The number is 0 if the id is
// not known.
func (w *Window) Newest(id ID) (at Place, number uint64) {
	last := uint32(0)
	for e, ago := w.at(*w.head(id)); e != nil && ago > last; e, ago = w.at(e.older) {
		if e.id == id {
			number = w.end - uint64(ago)
			if w.longSums != nil {
				return w.place(number), number
			}
			return e.place(), number
		}
		last = ago
	}
	return Place{}, 0
}

// Add adds an id. If there is no room, it forgets the oldest one.
func (w *Window) Add(id ID, at Place) {
	if w.Len() == len(w.entries) {
		w.begin++
		w.dropped++
	}
	head, i := w.head(id), w.end%uint64(len(w.entries))
	w.entries[i].set(&id, at.Partition, at.Offset, at.Sum, *head)
	if w.longSums == nil && at.LongSum != (LongSum{}) {
		w.longSums = make([]LongSum, len(w.entries))
	}
	if w.longSums != nil {
		w.longSums[i] = at.LongSum
	}
	*head = uint32(w.end)
	w.end++
}

// Sweep forgets the ids that were stored before a time. It must be called regularly. now and
// before are times on the caller's clock.
func (w *Window) Sweep(now, before int64) {
	if n := len(w.checkpoints); n == 0 || w.checkpoints[n-1].end < w.end {
		w.checkpoints = append(w.checkpoints, checkpoint{w.end, now})
	}
	for len(w.checkpoints) > 0 && w.checkpoints[0].at < before {
		w.begin = max(w.begin, w.checkpoints[0].end)
		w.checkpoints = w.checkpoints[1:]
	}
}
