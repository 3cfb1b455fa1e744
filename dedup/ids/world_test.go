package ids

import (
	"fmt"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/dedup/turn/ending"
	"github.com/oncegate/oncegate/test/kit/model"
)

// world is a table between clients and a partition that decides as Kafka does. Everything that
// can happen is an action.
type world struct {
	table     *Table
	log       []entryOf
	committed int       // entries of the log that all replicas have
	sent      []attempt // each may arrive at any time, and again
	orphans   []attempt // those of sent that a failed request has left behind
	clients   []*client
	next      nextSlot // the producer id that new batches use
	ids       int64    // producer ids that were leased
	bug       bug
	misread   model.Misread
	whole     bool   // clients send their batches whole
	ordered   bool   // the same, and the log must keep their order
	order     string // the first copies of these records must follow each other in the log
	misplaced string // see join
	exact     bool   // records that conflict are refused
	wronged   string // a record that was refused, though it is in the log
	finals    bool   // the broker refuses for good
	letters   letterBook

	// If each client has an Oncegate of its own, these are the store that they share, and what
	// is on its way there. store is nil if all use the same table.
	store   sharedStore
	slots   sharedSlots
	updates []update

	// What may still go wrong:
	deaths   int // sessions that end, wherever they are
	refusals int // errors from the broker, before it stores anything
	failures int // errors from the broker, after it has stored a batch
	leaders  int // leaders that are lost, with everything that is not committed

}

// attempt is a batch on its way to the broker.
type attempt struct {
	slot  Slot
	words string // one letter for each record; capitals have no id
}

type entryOf = attempt

func (a attempt) last() int32 { return a.slot.First + int32(len(a.words)) - 1 }

// nextSlot is the next slot of the writer's producer id. While that is reserved, a batch gets another producer id.
type nextSlot struct {
	id    int64
	first int32
	busy  bool

	partition int32
}

// client sends its records until it has a success for all of them.
type client struct {
	want    string // without a success yet
	told    string // with one
	batch   string // in flight, "" if there is none
	records []Record
	table   *Table
	verdict Verdict
	own     bool // the verdict's slot is a new one
	// partition is where the client sends its records. It only decides whether a slot may be closed.
	partition int32

	ownsSlot bool   // the batch has claimed the slot of its verdict
	safe     string // the records of the batch that a turn has surely stored

	// With a shared store:
	claims bool // some of the batch's ids are yet to be claimed
	mine   Slot // for this slot
	held   []Held
	unused bool // it counts as the writer of mine, and has written nothing there
	joins  bool // it is yet to be counted as a writer of its verdict's slot
}

func newWorld(clients ...string) *world {
	w := &world{table: NewTable(NewWindow(8))}
	for _, c := range clients {
		w.clients = append(w.clients, &client{want: c})
	}
	return w
}

// arrive plays the broker. It returns the entry that the batch is, or was; −1 means that the
// sequence does not fit.
func (w *world) arrive(a attempt) int {
	next, known := int32(0), false
	for i, e := range w.log {
		if e.slot.ProducerID != a.slot.ProducerID {
			continue
		}
		if e.slot == a.slot && len(e.words) == len(a.words) {
			return i
		}
		next, known = e.last()+1, true
	}
	if known && a.slot.First != next {
		return -1
	}
	w.log = append(w.log, a)
	return len(w.log) - 1
}

// adder adds an action. help means that it can happen without a fault.
type adder func(help bool, name model.Action, do func())

// say names an action.
func say(format string, args ...any) model.Action { return model.Action{Name: format, Args: args} }

func (w *world) actions() (all []model.Action) {
	add := func(help bool, a model.Action, do func()) {
		a.Harmful, a.Do = !help, do
		all = append(all, a)
	}
	for _, a := range w.sent {
		// Copies that change nothing are left out.
		before := len(w.log)
		w.arrive(a)
		lands := len(w.log) > before
		w.log = w.log[:before]
		if lands {
			add(true, say("%s arrives at %v", a.words, a.slot), func() { w.arrive(a) })
		}
	}
	if w.committed < len(w.log) {
		add(true, say("the next entry is committed"), func() { w.committed++ })
		if w.leaders > 0 {
			add(false, say("the leader is lost"), func() { w.leaders--; w.log = w.log[:w.committed] })
		}
	}
	w.tells(add)
	for i, c := range w.clients {
		if c.batch == "" {
			w.begins(i, c, add)
			continue
		}
		if c.claims {
			w.claims(i, c, add)
			continue
		}
		if c.joins {
			add(true, say("client %d joins %v", i, c.verdict.Claim.Slot), func() { w.join(c) })
			continue
		}
		a := c.attempt()
		at := w.arriveOnly(a)
		if at < 0 || at < w.committed {
			add(true, say("client %d's batch %s is answered", i, a.words), func() { w.answer(c, at) })
		}
		if w.deaths > 0 {
			add(false, say("the session of client %d ends", i), func() { w.deaths--; w.abandon(c) })
		}
		if w.refusals > 0 {
			add(false, say("the broker refuses %s of client %d", a.words, i), func() {
				w.refusals--
				w.hear(c, model.Refusal, w.refused)
			})
		}
		if w.failures > 0 && at >= 0 {
			for _, late := range model.LateErrors(int64(at)) {
				add(false, say("the broker stores %s of client %d, and answers with error %d", a.words, i, late.Code), func() {
					w.failures--
					w.arrive(a)
					w.hear(c, late, w.letGo)
				})
			}
		}
	}
	return all
}

// arriveOnly returns how the broker answers a batch that has arrived: its entry, or −1 if it
// was out of order. It returns a number beyond the log if the batch has yet to arrive.
func (w *world) arriveOnly(a attempt) int {
	before := len(w.log)
	at := w.arrive(a)
	w.log = w.log[:before]
	return at
}

// begins adds the ways to send what has no success: all, or a part.
func (w *world) begins(i int, c *client, add adder) {
	for n := range len(c.want) {
		if (w.whole || w.ordered) && n > 0 {
			return
		}
		some := c.want[n:]
		add(n == 0, say("client %d sends %s", i, some), func() {
			c.batch, c.records, c.safe = some, nil, ""
			for _, r := range some {
				c.records = append(c.records, w.record(r))
			}
			w.submit(c)
		})
	}
}

// twin is a record with an id of its own that looks like a in the log.
const twin = 'e'

func fingerprintOf(r rune) uint64 {
	if r == twin || r == rival {
		return 'a'
	}
	return uint64(r)
}

// submit finds a new slot for a client's batch, and decides on the batch. With a shared store,
// its ids are claimed first.
func (w *world) submit(c *client) {
	if w.next.busy && w.bug != twoInFlight || w.next.id == 0 || w.next.partition != c.partition {
		w.ids++
		w.next = nextSlot{id: w.ids, partition: c.partition}
	}
	c.mine, c.own = Slot{Partition: c.partition, ProducerID: w.next.id, First: w.next.first}, false
	if w.store != nil {
		w.next.busy, c.claims, c.held = true, true, nil
		return
	}
	c.table = w.table
	w.decide(c)
}

// decide asks the table about a client's batch, and sends what it says.
func (w *world) decide(c *client) {
	fresh := c.mine
	c.verdict = c.table.Submit(c.records, fresh)
	if w.bug == newSlot && c.verdict.Claim != nil && c.verdict.Claim.Slot != fresh {
		c.table.Found(c.verdict.Claim, nil, -1)
		c.verdict = c.table.Submit(c.records, fresh)
	}
	if c.verdict.Refusal != nil {
		w.reject(c)
		return
	}
	c.ownsSlot = c.verdict.Claim != nil && c.verdict.Claim.Slot == fresh
	w.writeLetters(c)
	if c.verdict.Claim == nil {
		w.succeed(c)
		return
	}
	if n := len(c.verdict.Write) - 1; w.bug == halfSent && n > 0 {
		c.batch, c.records, c.verdict.Write = c.batch[:n], c.records[:n], c.verdict.Write[:n]
	}
	a := c.attempt()
	if c.own = a.slot == fresh && c.verdict.Sure; c.own {
		w.next.busy = true
		if w.bug == twoInFlight {
			w.next.first = a.last() + 1
		}
	}
	if w.bug == storedEarly && c.verdict.Sure {
		c.table.Acknowledged(&c.verdict, c.records, -1)
	}
	if c.joins = w.store != nil && !(c.unused && a.slot == c.mine); c.joins {
		if w.closes() || w.slots != nil { // otherwise no slot is ever closed
			return
		}
		c.joins = false
	}
	c.unused = c.unused && a.slot != c.mine
	w.send(a)
}

func (w *world) send(a attempt) {
	if !slices.Contains(w.sent, a) {
		w.sent = append(w.sent, a)
	}
}

// abandon ends a client's request while a copy of its batch may be under way.
func (w *world) abandon(c *client) {
	if a := c.attempt(); w.refusals > 0 && !slices.Contains(w.orphans, a) {
		w.orphans = append(w.orphans, a)
	}
	w.endTurn(c, ending.InDoubt)
	c.verdict.Claim.writers += forEver
	w.fail(c)
}

// forEver is added to the writers of a slot that one of them never leaves. That changes no decision,
// and keeps the number of states small.
const forEver = 100

// attempt is what is written for the client's batch now.
func (c *client) attempt() attempt {
	a := attempt{slot: c.verdict.Claim.Slot}
	for _, i := range c.verdict.Write {
		a.words += c.batch[i : i+1]
	}
	return a
}

func (w *world) succeed(c *client) {
	for _, r := range c.batch {
		c.want = strings.Replace(c.want, string(r), "", 1)
	}
	c.told += c.batch
	c.batch = ""
}

// fail ends a client's request with an error, or without an answer.
func (w *world) fail(c *client) {
	if (c.own || c.claims) && c.mine.ProducerID == w.next.id && w.bug != twoInFlight {
		w.next = nextSlot{}
	}
	c.batch, c.claims, c.own, c.unused = "", false, false, false
}

// hear handles a broker's error. If that means a refusal, it calls refused.
func (w *world) hear(c *client, a produceerr.Response, refused func(*client)) {
	if a.Slot = produceerr.Mixed; w.misread.Of(a).Outcome == produceerr.Refused {
		refused(c)
	} else {
		w.abandon(c)
	}
}

// refused handles an error that the broker gave before it stored anything.
func (w *world) refused(c *client) {
	switch {
	case w.bug == release:
		c.table.Found(c.verdict.Claim, nil, -1)
		w.learn(c)
	case w.bug == slotAgain && c.own:
		w.next.busy = false
		c.batch = ""
		return
	}
	a := c.attempt()
	if w.bug == release || w.arriveOnly(a) != len(w.log) { // this copy may be the one in the log
		w.abandon(c)
		return
	}
	same := func(other *client) bool { return other != c && other.isUnderWay() && other.attempt() == a }
	if !slices.Contains(w.orphans, a) && !slices.ContainsFunc(w.clients, same) {
		w.sent = slices.DeleteFunc(w.sent, func(other attempt) bool { return other == a })
	}
	if w.bug == firstRefusal {
		c.verdict.Claim.writers = 1
	}
	w.letGo(c)
}

// letGo ends a client's turn after a refusal, and gives it an error.
func (w *world) letGo(c *client) {
	outcome := ending.Refused
	if w.finals {
		outcome = ending.RefusedForGood
	}
	w.endTurn(c, outcome)
	if c.unused {
		w.leave(c.mine)
	}
	w.fail(c)
}

// isUnderWay reports whether the client waits for the broker's answer.
func (c *client) isUnderWay() bool { return c.batch != "" && !c.claims && !c.joins }

// answer handles the broker's answer to a client's batch, as the proxy does.
func (w *world) answer(c *client, at int) {
	v, a := &c.verdict, c.attempt()
	outcome := ending.InDoubt
	if at >= 0 {
		outcome = ending.Stored
		w.arrive(a)
	}
	switch {
	case at >= 0 && (v.Sure || w.bug == notRead), w.bug == takenIsStored:
		v.Sure = true
		c.table.Acknowledged(v, c.records, int64(at))
		w.learn(c)
		w.endTurn(c, outcome)
		if c.own && a.slot.ProducerID == w.next.id && w.bug != twoInFlight {
			w.next.busy, w.next.first = false, a.last()+1
		}
		if v.Last {
			w.succeed(c)
			return
		}
	case at < 0 && v.Last: // the client has to send it again
		c.table.Taken(v.Claim)
		w.abandon(c)
		return
	default:
		readable := w.log[:w.committed]
		if w.bug == readsAhead {
			readable = w.log
		}
		n := slices.IndexFunc(readable, func(e entryOf) bool { return e.slot == a.slot })
		if n < 0 {
			w.abandon(c)
			return
		}
		if a.slot == c.mine && !c.own && w.store != nil && w.next.id == 0 { // the producer id goes on behind what the slot holds
			w.next = nextSlot{id: a.slot.ProducerID, first: readable[n].last() + 1, partition: c.partition}
			if w.bug == behindOwn {
				w.next.first = a.last() + 1
			}
		}
		c.table.Holds(v.Claim, w.records(readable[n].words), int64(n))
		w.learn(c)
		w.endTurn(c, outcome)
		w.goOn(c)
		return
	}
	w.submit(c)
}

// goOn begins the next turn of a batch, once it is known what a slot holds.
func (w *world) goOn(c *client) {
	if w.store != nil && c.table.Continues(c.records) {
		w.decide(c)
	} else {
		w.submit(c)
	}
}

// fault returns which rule is broken, "" if none is.
func (w *world) fault() string {
	if w.misplaced != "" {
		return w.misplaced + " goes to the partition of a batch that is refused"
	}
	if w.wronged != "" {
		return w.wronged + " is refused, though it is a true repeat"
	}
	copies := make(map[rune]int)
	for _, e := range w.log[:w.committed] {
		for _, r := range e.words {
			if at := strings.IndexRune(w.order, r); at > 0 && copies[rune(w.order[at-1])] == 0 {
				return fmt.Sprintf("%c is stored before %c", r, w.order[at-1])
			}
			if w.ordered && r != 'a' && r != twin && copies[r-1] == 0 {
				return fmt.Sprintf("%c is stored before %c", r, r-1)
			}
			copies[r]++
		}
	}
	if copies['a'] > 0 && copies[rival] > 0 {
		return "a key is stored with two contents"
	}
	for r, n := range copies {
		if n > 1 && r >= 'a' {
			return fmt.Sprintf("%c is stored %d times", r, n)
		}
	}
	for _, c := range w.clients {
		for _, r := range c.told {
			if copies[r] == 0 && !strings.ContainsRune(w.letters.written, r) {
				return fmt.Sprintf("%c was answered as stored, and is lost", r)
			}
		}
	}
	return ""
}

// done reports whether every client has its successes.
func (w *world) done() bool {
	return !slices.ContainsFunc(w.clients, func(c *client) bool { return c.want != "" })
}
