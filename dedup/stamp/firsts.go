package stamp

import "slices"

// A retry can arrive before its first attempt, if that is held up on an older connection. There is no receipt yet, so the retry
// is stored. The first attempt must then be dropped, and that needs the same proof as a receipt of a client that has left early:
// equal timestamps. A later timestamp proves nothing, since another program may have sent the same message. The age of the first
// attempt does not help: a program with a long linger.ms, or with event times, also sends old records and exits.

// Firsts makes room when it has maxFirsts records, which take about 5 MiB. One batch can add half as many again.
const maxFirsts = 32_768

// Firsts holds the first records of new connections, which may be such retries. The zero value is empty.
type Firsts struct{ all map[placedRecord]arrivals }

type placedRecord struct {
	Place
	Record
}

// arrivals counts a record on the newest connection that has brought it.
type arrivals struct {
	link  Link
	count int32
	// taken is how many of them have matched a late record of the connection takenBy. Each older connection counts anew,
	// since a tunnel may have held several attempts.
	taken   int32
	takenBy Link
}

// leftFor returns how many of the arrivals can still be retries of a connection's records.
func (a arrivals) leftFor(link Link) int32 {
	switch {
	case a.link <= link:
		return 0
	case a.takenBy == link:
		return a.count - a.taken
	}
	return a.count
}

// Add records that a connection has brought some records.
func (f *Firsts) Add(at Place, link Link, batch []Record) {
	if f.all == nil {
		f.all = make(map[placedRecord]arrivals)
	}
	if len(f.all) >= maxFirsts {
		f.makeRoom()
	}
	for _, r := range batch[:min(len(batch), maxFirsts/2)] {
		key := placedRecord{at, r}
		a := f.all[key]
		if a.link < link {
			a = arrivals{link: link}
		}
		if a.link == link {
			a.count++
		}
		f.all[key] = a
	}
}

// makeRoom forgets at least half of the records, those of the largest places. So a busy client does not crowd out the others.
func (f *Firsts) makeRoom() {
	sizes := make(map[Place]int)
	for key := range f.all {
		sizes[key.Place]++
	}
	large := len(f.all) / len(sizes) / 2
	for key := range f.all {
		if sizes[key.Place] > large {
			delete(f.all, key)
		}
	}
}

// MayBeLate reports whether a record is so old that its client may have given up on it. Both times are in milliseconds. Two
// programs can make equal records in the same millisecond, but those arrive at once.
func MayBeLate(time, now int64) bool { return time > 0 && time+ShortestTimeout/1e6 <= now }

// TakeRetryOf reports whether newer connections have brought each record of a batch. One that is missing shows that the batch
// belongs to another program, which may never send it again. Each arrival stands for only one record of the batch's connection.
func (f *Firsts) TakeRetryOf(at Place, link Link, batch []Record) bool {
	if !slices.ContainsFunc(batch, func(r Record) bool { return IsPreciseTime(r.Time) }) {
		return false
	}
	needed := make(map[placedRecord]int32)
	for _, r := range batch {
		key := placedRecord{at, r}
		needed[key]++
		if needed[key] > f.all[key].leftFor(link) {
			return false
		}
	}
	for key, n := range needed {
		a := f.all[key]
		a.taken, a.takenBy = a.count-a.leftFor(link)+n, link
		f.all[key] = a
	}
	return true
}
