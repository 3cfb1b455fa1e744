package stamp

import "slices"

// Kind is what to do with a batch.
type Kind uint8

const (
	// New: stamp the whole batch and send it.
	New Kind = iota + 1
	// Wait: the batch may be a retry of something in flight. Submit it again when any copy has
	// changed.
	Wait
	// LeaveOut: the claimed records are stored. Stamp and send only the others, and give the
	// client one answer for all.
	LeaveOut
	// Fill: write the claimed records, and no others, into the Copy's slot. Report the
	// broker's answer by Filled, and submit the batch again. If the verdict is Whole, the
	// batch itself goes into the slot, and need not be submitted again. Otherwise a batch with a
	// Tail may be submitted before the answer, too. The verdict is then Wait, or Fill for the next
	// copy. So all its slots are written in one round trip.
	Fill
	// Search: look in the log for what fills the Copy's slot. Report it by Find, and submit
	// the batch again.
	Search
	// Confirm: the batch looks like a retry. Make sure that the topic is still the one that
	// the copies belong to. Then submit the batch again with Sure set.
	Confirm
	// Drop: the batch is a retry, and its client has closed the connection. Don't send it. The
	// copies stay open for the client's next retry.
	Drop
	// Ask: a record with a key looks like a retry. Ask whether the topic is compacted, and where
	// the log ends. Report both by Tail.Asked, and submit the batch again.
	Ask
	// Read: read the log into the question's Tail, beginning at From. Submit the batch again.
	Read
)

// Question is a batch to decide on.
type Question struct {
	Place
	Records []Record
	// Gone is set if the client has closed the connection already. Then it sent the batch
	// before it could learn what happened to earlier ones.
	Gone bool
	// Sure is set if the topic is known to be the one that the place's copies belong to.
	Sure bool
	// Tail is the same for each question about one batch, and empty at first. It is nil if the
	// topic is known not to be compacted.
	Tail *Tail
}

// Verdict is the answer to Submit.
type Verdict struct {
	Kind   Kind
	Claims []Claim // LeaveOut, Fill: one for each record of the batch
	Copy   *Copy   // Fill, Search, Drop
	Whole  bool    // Fill: the batch has exactly the records that the slot was made for
	From   int64   // Read: an offset

	tail *Tail // Fill: that of the question
}

// Knows reports whether a place has open copies. If it has none, every batch there is new.
func (t *Table) Knows(at Place) bool { return t.places[at] != nil }

// Submit decides what to do with a batch. Whatever the verdict, it may end receipts for values
// that were replaced. Apart from that, only LeaveOut and Fill change something.
func (t *Table) Submit(q Question) (v Verdict) {
	if q.Tail != nil && len(q.Tail.filling) > 0 {
		v = t.fillNext(q)
	}
	for v.Kind == undecided {
		v = t.decide(q)
	}
	if q.Tail != nil && v.Kind == Fill && !v.Whole {
		v.tail = q.Tail
		v.tail.filling = append(v.tail.filling, v.Copy)
	}
	return v
}

// fillNext decides on a batch of which some records are on their way into slots. If one of these slots may turn
// out to lack a record, the later records must wait for it.
func (t *Table) fillNext(q Question) Verdict {
	p := t.places[q.Place]
	if p == nil || p.unread > 0 || q.Gone || slices.ContainsFunc(q.Tail.filling, (*Copy).Partly) {
		return Verdict{Kind: Wait}
	}
	claims, _, _ := p.match(q.Records)
	next := slices.IndexFunc(claims, func(c Claim) bool {
		return c.Copy != nil && c.Copy.State != Stored && !slices.Contains(q.Tail.filling, c.Copy)
	})
	if next < 0 || claims[next].Copy.State != Unknown {
		return Verdict{Kind: Wait}
	}
	return t.fill(claims[next].Copy, claims, true)
}

// undecided means that receipts have ended, so the batch has to be matched again.
const undecided Kind = 0

func (t *Table) decide(q Question) Verdict {
	p := t.places[q.Place]
	switch {
	case p == nil:
		return Verdict{Kind: New}
	case p.unread > 0:
		return Verdict{Kind: Wait}
	}
	if old := p.outdated(q.Records); len(old) > 0 && !q.Gone {
		t.End(old)
		return Verdict{Kind: undecided}
	}
	claims, c, written := p.match(q.Records)
	compacted := q.Tail.matters() && hasRecordKey(claims)
	switch {
	case c == nil:
		if !q.Gone {
			t.outdate(p, written, nil)
		}
		return Verdict{Kind: New}
	case q.Gone:
		return Verdict{Kind: Drop, Copy: c}
	case c.State == OnTheWay && (c.refilling != nil || !c.isRetriedBy(q.Records)):
		return Verdict{Kind: Wait}
	case !q.Sure:
		return Verdict{Kind: Confirm}
	case q.Tail != nil && q.Tail.policy == Unasked && hasRecordKey(claims):
		return Verdict{Kind: Ask}
	case c.State == OnTheWay:
		// The copy's broker may hang. Either another broker leads by now, or this one drops
		// the batch that comes second.
		return t.fill(c, claims, compacted)
	case c.State == Taken:
		return Verdict{Kind: Search, Copy: c}
	case c.State == Unknown:
		return t.fill(c, claims, compacted)
	case compacted:
		if v, ok := q.Tail.nextStep(claims); ok {
			return v
		}
		if old := q.Tail.replaced(p, claims); len(old) > 0 {
			t.End(old)
			return Verdict{Kind: undecided}
		}
	}
	t.outdate(p, written, claims)
	spend(claims)
	return Verdict{Kind: LeaveOut, Claims: claims}
}

// match finds the open records that the batch's records are a retry of. They must be equal and
// no younger, and each is claimed once. first is the first of their copies that isn't known to
// be stored, else the first of all, or nil if there is none. written holds the batch's last
// value of each key.
func (p *place) match(batch []Record) (claims []Claim, first *Copy, written map[uint64]write) {
	claims = make([]Claim, len(batch))
	written = make(map[uint64]write)
	if c := p.whole(batch); c != nil {
		for i, r := range batch {
			claims[i] = Claim{c, i}
			written[r.Key] = write{sum: r.Sum, at: claims[i].Offset()}
		}
		return claims, c, written
	}
	taken := make(map[Claim]struct{})
	from := make(map[uint64]int) // by Record.Sum: index of the first claim that may be free
	for i, r := range batch {
		c, ok := p.find(r, taken, from)
		if !ok || !written[r.Key].before(c) {
			written[r.Key] = write{sum: r.Sum, at: afterAll}
			continue
		}
		at := c.Offset()
		if w, ok := written[r.Key]; ok {
			at = max(at, w.at) // an equal value may lie behind it
		}
		taken[c] = struct{}{}
		claims[i] = c
		written[r.Key] = write{sum: r.Sum, at: at}
		if c := claims[i].Copy; first == nil || first.State == Stored && c.State != Stored {
			first = c
		}
	}
	return claims, first, written
}

// maxCompared limits how many equal records are compared with one record.
const maxCompared = 100

// whole returns the copy that the whole batch is a retry of, nil if there is none. Equal
// records of other copies are then left for their own retries.
func (p *place) whole(batch []Record) (best *Copy) {
	if len(batch) == 0 {
		return nil
	}
	all := p.byRecord[batch[0].Sum]
	for _, c := range all[:min(len(all), maxCompared)] {
		if c.At == 0 && c.Copy.isRetriedBy(batch) && (best == nil || c.record().Time > best.Records[0].Time) {
			best = c.Copy
		}
	}
	return best
}

// find returns an open record that is equal to r and not younger. Of several it returns the
// youngest, and the first of those that are equally old.
func (p *place) find(r Record, taken map[Claim]struct{}, from map[uint64]int) (best Claim, ok bool) {
	all := p.byRecord[r.Sum]
	usedUp := func(c Claim) bool { _, is := taken[c]; return is || !c.IsOpen() }
	begin := from[r.Sum]
	for begin < len(all) && usedUp(all[begin]) {
		begin++
	}
	from[r.Sum] = begin
	for _, c := range all[begin:min(len(all), begin+maxCompared)] {
		if usedUp(c) || c.record().Time > r.Time {
			continue
		}
		if c.record().Time == r.Time {
			return c, true // none can be better
		}
		if !ok || c.record().Time > best.record().Time {
			best, ok = c, true
		}
	}
	return best, ok
}

// write is the last value of a key in a batch, and its offset in the log.
type write struct {
	sum uint64
	at  int64
}

// afterAll is the offset of a record that is still to be written: behind all others.
const afterAll = 1<<63 - 1

// before reports whether c lies behind w in the log. The last value that a client writes for a
// key must be the last one in the log. Where the order doesn't matter, before returns true.
func (w write) before(c Claim) bool {
	r := c.record()
	if r.Key == 0 || w.sum == 0 || w.sum == r.Sum {
		return true
	}
	return w.at != afterAll && (c.Copy.State != Stored || w.at < c.Offset())
}

func (c Claim) record() *Record { return &c.Copy.Records[c.At] }

// Acknowledge records that a client is about to get a success for a batch that was stored at
// this offset. It is for batches that were not submitted, because nothing was open when they
// came. It spares what the batch has claimed: the client may still miss the success.
func (t *Table) Acknowledge(at Place, batch []Record, offset int64, claims ...Claim) {
	p := t.places[at]
	if p == nil {
		return
	}
	written := make(map[uint64]write)
	for i, r := range batch {
		written[r.Key] = write{sum: r.Sum, at: offset + int64(i)}
	}
	t.End(t.superseded(p, written, claims))
}

// Replace records that a client writes a batch that is not submitted, such as one with a producer
// id of the client's own. It ends the receipts for older values of the batch's keys. If the batch
// can't be read, that may be any key, and batch is nil.
func (t *Table) Replace(at Place, batch []Record) {
	p := t.places[at]
	switch {
	case p == nil:
	case batch == nil:
		var all []Claim
		for _, claims := range p.byKey {
			all = append(all, claims...)
		}
		t.End(all)
	default:
		written := make(map[uint64]write)
		for _, r := range batch {
			written[r.Key] = write{sum: r.Sum, at: afterAll}
		}
		t.End(t.superseded(p, written, nil))
	}
}

// outdate is for a batch that is about to be written or answered. It may still fail, and then its client
// sends the older values again before it. So their receipts don't end yet.
//
// An older value whose retry is in flight is like any batch in flight: only the success of a new value
// ends it, by Acknowledge.
func (t *Table) outdate(p *place, written map[uint64]write, claims []Claim) {
	for _, c := range t.superseded(p, written, claims) {
		if c.IsOpen() || written[c.record().Key].at != afterAll {
			c.Copy.outdated[c.At] = true
			t.touch(c.Copy)
		}
	}
}

// outdated returns the outdated records that are equal to a batch's last value of their key. That value
// has to be stored again.
func (p *place) outdated(batch []Record) (old []Claim) {
	seen := make(map[uint64]bool)
	for _, r := range slices.Backward(batch) {
		if r.Key == 0 || seen[r.Key] || p.byKey[r.Key] == nil {
			continue
		}
		seen[r.Key] = true
		for _, c := range p.byRecord[r.Sum] {
			if c.IsOpen() && c.Copy.outdated[c.At] {
				old = append(old, c)
			}
		}
	}
	return old
}

// superseded returns the receipts for values that are older in the log than what a batch writes
// for the same keys. It spares the records that the batch itself claims. Nobody knows yet
// where a copy in flight will be stored, so that is checked later (mustFollow).
func (t *Table) superseded(p *place, written map[uint64]write, claims []Claim) (older []Claim) {
	mine := make(map[Claim]struct{}, len(claims))
	for _, c := range claims {
		mine[c] = struct{}{}
	}
	for key, w := range written {
		if key == 0 {
			continue
		}
		for _, c := range p.byKey[key] {
			if _, ok := mine[c]; ok || c.record().Sum == w.sum || c.Offset() >= w.at {
				continue
			}
			// If the batch is a retry, the retry of a later value may come next.
			unplaced := c.Copy.State == OnTheWay || c.Copy.State == Unknown && claims != nil
			if unplaced && w.at != afterAll {
				c.Copy.mustFollow(c.At, w.at)
				t.touch(c.Copy)
			} else {
				older = append(older, c)
			}
		}
	}
	return older
}

// fill decides which of a copy's claimed records are written into its slot again: those that
// come in their old order. With needsOffset, the verdict is never Whole.
func (t *Table) fill(c *Copy, claims []Claim, needsOffset bool) Verdict {
	var again []int
	picked := make([]Claim, len(claims))
	for i, one := range claims {
		if one.Copy == c && (len(again) == 0 || one.At > again[len(again)-1]) {
			again = append(again, one.At)
			picked[i] = one
		}
	}
	v := Verdict{Kind: Fill, Copy: c, Claims: picked}
	switch {
	case len(again) < len(c.Records):
		c.refilling, c.unsure, c.partly = again, c.partly, true
		t.touch(c)
	case needsOffset || t.orderMatters(c): // its offset must be known before anything is answered
		c.refilled = true
	case len(again) == len(claims):
		spend(picked)
		v.Whole, c.refilled = true, true
	}
	c.State = OnTheWay
	return v
}

// orderMatters reports whether other values of a copy's keys may lie before or behind it.
func (t *Table) orderMatters(c *Copy) bool {
	byKey := t.places[c.Place].byKey
	for _, r := range c.Records {
		// The claims on one copy follow each other.
		if all := byKey[r.Key]; len(all) > 0 && (all[0].Copy != c || all[len(all)-1].Copy != c) {
			return true
		}
	}
	return c.follows != nil
}

func spend(claims []Claim) {
	for _, one := range claims {
		if one.Copy != nil {
			one.Copy.spent[one.At] = spent
		}
	}
}
