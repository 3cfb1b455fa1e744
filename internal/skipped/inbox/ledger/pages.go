package ledger

import (
	"cmp"
	"slices"
)

// A wrong rule can make millions of conflicts, and their count must still fall to zero once they are decided. So a ledger with a
// limit leaves out the letters that have no room. If too few of the others stay open, a second pass gets them. That knows all
// decisions beforehand, so it keeps only open letters.
//
// Only if even the decisions have no room, it divides the keys into pages. It keeps one in memory, and only the counts of the
// others. Another page takes other passes, but only while the count is small enough to matter.

// coversPerRecord is how many decisions a page may have, for each letter of the limit.
const coversPerRecord = 25

// MaxCount is the highest exact count of a ledger with a limit.
const MaxCount = 10_000

// maxTopics limits Tally.Topics.
const maxTopics = 5

// Tally counts open conflicts.
type Tally struct {
	Open       int      `json:"open"`   // with a limit, MaxCount+1 stands for any higher number
	Topics     []string `json:"topics"` // the first few that have some, sorted
	Newest     Place    `json:"newest"` // an open letter
	NewestTime int64    `json:"newest_time"`
	Listed     []Listed `json:"listed"` // the newest open conflicts, the newest first

	sample []sampled // by their ranks
}

// sampled is an open letter. Its rank is from its key, so the lowest ranks are a random choice that seldom changes.
type sampled struct {
	rank uint64
	Place
}

// maxSampled limits Tally.Sample.
const maxSampled = 20

// Sample returns the newest open letter, and those of some other open conflicts. It is only for a tally from a ledger.
func (t *Tally) Sample() (all []Place) {
	if t.Open == 0 {
		return nil
	}
	all = append(all, t.Newest)
	for _, one := range t.sample {
		if one.Place != t.Newest && len(all) < maxSampled {
			all = append(all, one.Place)
		}
	}
	return all
}

func (t *Tally) add(other Tally) {
	order := cmp.Or(
		cmp.Compare(other.NewestTime, t.NewestTime),
		cmp.Compare(other.Newest.Partition, t.Newest.Partition),
		cmp.Compare(other.Newest.Offset, t.Newest.Offset),
	)
	if other.Open > 0 && (t.Open == 0 || order > 0) {
		t.Newest, t.NewestTime = other.Newest, other.NewestTime
	}
	t.Open += other.Open
	for _, topic := range other.Topics {
		if at, isListed := slices.BinarySearch(t.Topics, topic); !isListed {
			t.Topics = slices.Insert(t.Topics, at, topic)
		}
	}
	t.Topics = t.Topics[:min(len(t.Topics), maxTopics)]
	for _, one := range other.Listed {
		t.list(one)
	}
	for _, one := range other.sample {
		at, _ := slices.BinarySearchFunc(t.sample, one.rank, func(s sampled, rank uint64) int { return cmp.Compare(s.rank, rank) })
		t.sample = slices.Insert(t.sample, at, one)
		t.sample = t.sample[:min(len(t.sample), maxSampled)]
	}
}

// page is the keys that end with some bits.
type page struct {
	mask, bits uint64
	isCounted  bool
	tally      Tally
}

func (p *page) has(key Key) bool { return key[0]&p.mask == p.bits }

func (l *Ledger) pageOf(key Key) *page {
	return &l.pages[slices.IndexFunc(l.pages, func(p page) bool { return p.has(key) })]
}

// split divides the current page in two, by one more bit of their keys. Each half takes another pass.
func (l *Ledger) split() {
	whole := l.pages[0]
	bit := whole.mask + 1
	l.pages[0] = page{mask: whole.mask | bit, bits: whole.bits}
	l.pages = append(l.pages, page{mask: whole.mask | bit, bits: whole.bits | bit})
	l.covers, l.isPartial = newCovers(), true
}

// NeedsPass reports whether the count is outdated, even without a further record.
func (l *Ledger) NeedsPass() bool { return l.isPartial || !l.pages[0].isCounted }

// NextPass is called when the ledger has got all records. It reports whether it needs them again, from the first one on.
func (l *Ledger) NextPass() bool {
	if !l.isPartial && l.termsInPass == len(l.terms) {
		l.countPage()
		next := slices.IndexFunc(l.pages, func(p page) bool { return !p.isCounted })
		switch {
		case l.Tally().Open > MaxCount, next < 0 && !l.isFull:
			return false
		case !l.isFull:
			l.pages[0], l.pages[next], l.covers = l.pages[next], l.pages[0], newCovers()
		case !l.covers.hasGrown && !l.isResting: // another pass would leave out the same
			l.split()
		}
	}
	l.pages[0].isCounted = false
	l.beginPass()
	return true
}

func (l *Ledger) countPage() {
	p := &l.pages[0]
	if p.isCounted {
		return
	}
	p.tally, p.isCounted = Tally{}, true
	for key, c := range l.conflicts {
		if open := c.openLetters(l.window); len(open) > 0 {
			last := slices.MaxFunc(open, func(a, b Letter) int { return cmp.Compare(a.Time, b.Time) })
			p.tally.add(Tally{Open: 1, Topics: []string{last.Topic}, Newest: last.Place, NewestTime: last.Time, sample: []sampled{{key[1], last.Place}}})
			p.tally.list(Listed{last.Place, last.Time, last.Topic})
		}
	}
}

// Tally returns the count after the last pass.
func (l *Ledger) Tally() (sum Tally) {
	for _, p := range l.pages {
		if p.isCounted {
			sum.add(p.tally)
		}
	}
	if l.limit > 0 {
		sum.Open = min(sum.Open, MaxCount+1)
	}
	return sum
}
