package stamp

import "slices"

// A retry can arrive before its first attempt, if that is held up on an older connection. There is no receipt yet, so the retry
// is stored. The first attempt must then be dropped, and that needs the same proof as a receipt of a client that has left early:
// equal timestamps. A later timestamp proves nothing, since another program may have sent the same message.

// maxFirsts limits Firsts to about 4 MiB.
const maxFirsts = 32_768

// Firsts holds the first records of new connections, which may be such retries. The zero value is empty.
type Firsts struct{ all map[placedRecord]arrivals }

type placedRecord struct {
	Place
	Record
}

// arrivals says how often the newest connection that has brought a record has done so.
type arrivals struct {
	link  Link
	count int
}

// Add records that a connection has brought some records. If Firsts is full, it begins anew.
func (f *Firsts) Add(at Place, link Link, batch []Record) {
	batch = batch[:min(len(batch), maxFirsts)]
	if f.all == nil || len(f.all)+len(batch) > maxFirsts {
		f.all = make(map[placedRecord]arrivals)
	}
	for _, r := range batch {
		switch key := (placedRecord{at, r}); {
		case f.all[key].link < link:
			f.all[key] = arrivals{link, 1}
		case f.all[key].link == link:
			f.all[key] = arrivals{link, f.all[key].count + 1}
		}
	}
}

// MayBeLate reports whether a record is so old that its client may have given up on it. Both times are in milliseconds. Two
// programs can make equal records in the same millisecond, but those arrive at once.
func MayBeLate(time, now int64) bool { return time > 0 && time+ShortestTimeout/1e6 <= now }

// HasRetryOf reports whether newer connections have brought each record of a batch. One record that is missing shows that
// the batch belongs to another program, which may never send it again.
func (f *Firsts) HasRetryOf(at Place, link Link, batch []Record) bool {
	needed := make(map[Record]int)
	for _, r := range batch {
		needed[r]++
		if a := f.all[placedRecord{at, r}]; a.link <= link || a.count < needed[r] {
			return false
		}
	}
	return slices.ContainsFunc(batch, func(r Record) bool { return IsPreciseTime(r.Time) })
}

// TakeRetryOf is HasRetryOf for a batch that is then dropped. Each record that has arrived stands for only one first attempt.
func (f *Firsts) TakeRetryOf(at Place, link Link, batch []Record) bool {
	if !f.HasRetryOf(at, link, batch) {
		return false
	}
	for _, r := range batch {
		a := f.all[placedRecord{at, r}]
		a.count--
		f.all[placedRecord{at, r}] = a
	}
	return true
}
