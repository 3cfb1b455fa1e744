package ids

import (
	"slices"
	"strings"
)

// update is what a client has learnt about an id that was pending in a slot. It may reach the
// shared store at any time, or never.
type update struct {
	id     ID
	slot   Slot
	at     Place
	stored bool
}

// sharedStore plays a shared store.
type sharedStore map[ID]Held

// claim makes an id pending in a slot, unless the store holds something for it. It returns what
// the store holds now.
func (s sharedStore) claim(r Record, mine Slot) Held {
	if _, held := s[r.ID]; !held && r.ID != (ID{}) {
		s[r.ID] = Held{Slot: mine, Place: Place{Sum: r.Sum, LongSum: r.LongSum}}
	}
	return s[r.ID]
}

// settle changes an id that is still pending in the slot that the news is about.
func (s sharedStore) settle(n update) {
	if h := s[n.id]; h.Stored || h.Slot != n.slot {
		return
	}
	s.overwrite(n)
}

func (s sharedStore) overwrite(n update) {
	if n.stored {
		s[n.id] = Held{Stored: true, Place: n.at}
	} else {
		delete(s, n.id)
	}
}

// sharedSlots plays what a shared store holds for slots.
type sharedSlots map[Slot]Writers

func (s sharedSlots) of(slot Slot) Writers {
	if w, held := s[slot]; held {
		return w
	}
	return OnlyOwner
}

func (w *world) count(slot Slot, now Writers) {
	if w.slots == nil {
		w.slots = make(sharedSlots)
	}
	w.slots[slot] = now
}

func (w *world) leave(slot Slot) { w.count(slot, w.slots.of(slot).Leave()) }

// join counts a client as a writer of its verdict's slot, and sends its batch there.
func (w *world) join(c *client) {
	a := c.attempt()
	was, elsewhere := w.slots.of(a.slot), a.slot.Partition != c.partition
	now := was.Join(elsewhere && w.bug != neverClosed)
	if w.bug != notCounted || now == Closed {
		w.count(a.slot, min(now, maxWriters))
	}
	if c.joins = false; now == Closed && (w.bug != intoClosed || was != Closed) {
		c.table.Found(c.verdict.Claim, nil, -1)
		w.learn(c)
		w.goOn(c)
		return
	}
	if was == 0 && elsewhere {
		w.misplaced = a.words
	}
	w.send(a)
}

// maxWriters keeps the number of states small. No world has so many refusals.
const maxWriters = 4

// leaveBehind makes ids pending in the slot of an Oncegate that has died. Somebody has stored
// some of them there.
func (w *world) leaveBehind(claimed, stored string) {
	slot := Slot{ProducerID: 100}
	for _, r := range claimed {
		w.store[ID{uint64(r), 1}] = Held{Slot: slot}
	}
	w.log, w.committed = []entryOf{{slot, stored}}, 1
}

// learn sends what a client has learnt from the log, or from a broker, to the shared store.
func (w *world) learn(c *client) {
	if w.store == nil || !c.verdict.Claim.over {
		return
	}
	c.table.Settled(c.verdict.Claim, func(id ID, at Place, stored bool) {
		if n := (update{id, c.verdict.Claim.Slot, at, stored}); !slices.Contains(w.updates, n) {
			w.updates = append(w.updates, n)
		}
	})
}

// mayChangeStore reports whether an update still matters. The others are no part of a state. Clients that close each other's
// slots leave ever more of them, and the world would have no end.
func (w *world) mayChangeStore(n update) bool {
	h := w.store[n.id]
	mayOverwrite := n.stored && !w.exact // see tells
	return w.bug == overwrite || !h.Stored && (h.Slot == n.slot || mayOverwrite)
}

// tells adds the arrivals of news at the shared store.
func (w *world) tells(add adder) {
	for i, n := range w.updates {
		add(true, say("the store learns of %c in %v, stored: %v", n.id[0], n.slot, n.stored), func() {
			w.updates = slices.Delete(w.updates, i, i+1)
			if w.bug == overwrite {
				w.store.overwrite(n)
			} else {
				w.store.settle(n)
			}
		})
		// The owner of a claim sets a stored id without a look at it. Here anybody may.
		if h := w.store[n.id]; n.stored && !w.exact && (h.Stored && h.Place != n.at || !h.Stored && h.Slot != n.slot) {
			add(false, say("the store is told that %c is stored in %v, whatever it holds", n.id[0], n.slot), func() {
				w.updates = slices.Delete(w.updates, i, i+1)
				w.store.overwrite(n)
			})
		}
		if w.deaths > 0 {
			add(false, say("the store never learns of %c in %v, stored: %v", n.id[0], n.slot, n.stored), func() {
				w.deaths--
				w.updates = slices.Delete(w.updates, i, i+1)
			})
		}
	}
}

// claims adds what can happen while a client's ids are claimed: one after the other, since the
// store does not do it in one step.
func (w *world) claims(i int, c *client, add adder) {
	next := c.batch[len(c.held)]
	claim := func() {
		if first := strings.IndexFunc(c.batch, func(r rune) bool { return fingerprintOf(r) == fingerprintOf(rune(next)) }); first < len(c.held) && w.bug != eachRecord {
			c.held = append(c.held, c.held[first])
		} else {
			r := c.records[len(c.held)]
			if w.bug == blindClaim {
				r.Sum, r.LongSum = 0, LongSum{}
			}
			c.held = append(c.held, w.store.claim(r, c.mine))
		}
	}
	add(true, say("client %d claims %c", i, next), func() {
		claim()
		w.claimed(c)
	})
	if w.deaths > 0 {
		add(false, say("client %d ends before it claims %c", i, next), func() { w.deaths--; w.fail(c) })
	}
	if w.bug == claimedTwice {
		add(true, say("client %d claims %c, and will do so again", i, next), func() { claim(); c.held = c.held[:len(c.held)-1] })
	}
	if n := len(c.held); w.bug == halfHeard && len(c.batch) > 1 {
		add(true, say("client %d claims %c, and does not hear the answer", i, next), func() {
			claim()
			c.held = c.held[:n]
			c.batch, c.records = c.batch[:n]+c.batch[n+1:], slices.Delete(c.records, n, n+1)
			w.claimed(c)
		})
	}
}

// claimed decides on a client's batch once the store has answered for all ids.
func (w *world) claimed(c *client) {
	if len(c.held) < len(c.records) {
		return
	}
	var pending bool
	c.claims = false
	c.table, pending = Shared(c.records, c.held, c.mine)
	c.unused = pending
	w.decide(c)
	if c.own || c.mine.ProducerID != w.next.id {
		return
	}
	if w.next.busy = false; pending && w.bug != slotAgain {
		w.next = nextSlot{} // ids are pending in the slot, so it can't be used for other records
	}
}
