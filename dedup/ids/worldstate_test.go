package ids

import (
	"maps"
	"slices"
	"strings"
)

// clone returns a world in the same state. They share nothing that changes.
func (w *world) clone() *world {
	claims := make(map[*Claim]*Claim)
	claim := func(c *Claim) *Claim {
		if c != nil && claims[c] == nil {
			same := *c
			claims[c] = &same
		}
		return claims[c]
	}
	table := func(t *Table) *Table {
		stored := *t.stored
		stored.entries, stored.heads = slices.Clone(stored.entries), slices.Clone(stored.heads)
		stored.longSums = slices.Clone(stored.longSums)
		same := NewTable(&stored)
		for id, c := range t.pending.all {
			same.pending.set(id, claim(c))
		}
		return same
	}
	n := *w
	n.log, n.sent, n.updates, n.store, n.clients = slices.Clone(w.log), slices.Clone(w.sent), slices.Clone(w.updates), maps.Clone(w.store), nil
	n.orphans, n.slots = slices.Clone(w.orphans), maps.Clone(w.slots)
	if w.store == nil {
		n.table = table(w.table)
	}
	for _, old := range w.clients {
		c := *old
		c.records, c.held, c.verdict.Claim, c.table = slices.Clone(c.records), slices.Clone(c.held), claim(c.verdict.Claim), n.table
		if w.store != nil && c.batch != "" && !c.claims {
			c.table = table(old.table)
		}
		n.clients = append(n.clients, &c)
	}
	return &n
}

// key returns a text that is different for different states. It leaves out what can't matter any
// more. Otherwise there would be no end of states.
func (w *world) key() string {
	d := description{text: make([]byte, 0, 256), ids: make([]int64, 1, 16), world: w}
	d.numbers(len(w.log), w.committed, w.deaths, w.refusals, w.failures, w.leaders)
	for _, e := range w.log {
		d.attempt(e)
	}
	for _, c := range w.clients {
		d.words(c.want, c.batch) // what the client was told follows from what it wants, unless some was refused
		if w.exact {
			d.flags(strings.Contains(c.told, "a"), strings.ContainsRune(c.told, rival))
		}
		d.flags(c.claims, c.joins, c.unused && w.closes())
		if c.unused && w.closes() {
			d.slot(c.mine)
		}
		if c.claims {
			d.slot(c.mine)
			d.numbers(len(c.held))
			for _, h := range c.held {
				d.held(h)
			}
		} else if v := &c.verdict; c.batch != "" {
			d.attempt(c.attempt())
			d.flags(v.Sure, v.Last, c.own, v.Claim.over)
			if w.store != nil {
				d.table(c.table, c.records)
			}
		}
	}
	for r := 'a'; r <= twin; r++ {
		id := ID{uint64(r), 1}
		d.held(w.store[id])
		at, stored := w.table.stored.Find(id)
		d.content(at.LongSum)
		p := w.table.pending.get(id)
		if d.flags(stored, p != nil); p != nil {
			d.slot(p.Slot)
			d.flags(p.taken)
			if w.refusals > 0 {
				d.numbers(min(p.writers, forEver/2))
			}
			for _, r := range p.records {
				d.numbers(int(r.Fingerprint))
				d.content(r.LongSum)
			}
		}
	}
	d.slot(Slot{ProducerID: w.next.id, First: w.next.first})
	d.flags(w.next.busy)
	d.numbers(int(w.next.partition))
	d.words(w.misplaced, w.wronged)
	d.letters()
	fixed := d.take()
	var underWay []string // in any order
	for _, a := range w.sent {
		if !slices.ContainsFunc(w.log[:w.committed], func(e entryOf) bool { return e.slot == a.slot }) {
			d.attempt(a)
			d.flags(w.refusals > 0 && slices.Contains(w.orphans, a))
			underWay = append(underWay, d.take())
		}
	}
	for _, n := range w.updates {
		if w.mayChangeStore(n) {
			d.held(Held{Stored: n.stored, Slot: n.slot, Place: n.at})
			d.numbers(int(n.id[0]))
			underWay = append(underWay, d.take())
		}
	}
	slices.Sort(underWay)
	return fixed + strings.Join(underWay, ";")
}

// description is the text of a state. It numbers producer ids in the order in which they come,
// since their values don't matter.
type description struct {
	text []byte
	ids  []int64 // begins with 0, which is none

	world *world
}

func (d *description) take() string {
	text := string(d.text)
	d.text = d.text[:0]
	return text
}

func (d *description) numbers(all ...int) {
	for _, n := range all {
		d.text = append(d.text, byte(n))
	}
}

func (d *description) flags(all ...bool) {
	for _, is := range all {
		if is {
			d.numbers('+')
		} else {
			d.numbers('-')
		}
	}
}

func (d *description) words(all ...string) {
	for _, s := range all {
		d.text = append(append(d.text, s...), ',')
	}
}

func (d *description) slot(s Slot) {
	if !slices.Contains(d.ids, s.ProducerID) {
		d.ids = append(d.ids, s.ProducerID)
	}
	d.numbers(slices.Index(d.ids, s.ProducerID), int(s.First), int(s.Partition))
	if w := d.world; w.store != nil { // only a slot that has fewer writers than refusals to come can be closed
		d.numbers(min(int(w.slots.of(s)), w.refusals+w.rejections()+1))
	}
}

func (d *description) attempt(a attempt) {
	d.slot(a.slot)
	d.words(a.words)
}

// table describes what a batch's own table knows of its records.
func (d *description) table(t *Table, batch []Record) {
	for _, r := range batch {
		var h Held
		h.Place, h.Stored = t.stored.Find(r.ID)
		if c := t.pending.get(r.ID); c != nil {
			h.Slot = c.Slot
		}
		d.held(h)
	}
}

func (d *description) held(h Held) {
	d.slot(h.Slot)
	d.flags(h.Stored)
	d.content(h.Place.LongSum)
}

func (d *description) content(f LongSum) {
	if d.world.exact {
		d.numbers(int(f[len(f)-1]))
	}
}
