package simulate

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/records"
)

// idsPlan says how the topic's records are stored by their ids.
type idsPlan struct {
	place    idPlace
	by       records.By
	sites    int  // Oncegates that run at the same time; more than one only with a shared store
	race     bool // all clients begin within a few milliseconds
	rebuild  bool // IDEMPOTENCY_REBUILD=on
	forward  bool // IDEMPOTENCY_STORE_DOWN=forward
	payments paymentRule
	trial    trialPlan
}

// idPlace is where the ids are kept. Each place has its own plans.
type idPlace int

const (
	nowhere idPlace = iota
	inMemory
	inStore
	idPlaces
)

var placeNames = [idPlaces]string{"none", "memory", "shared"}

// kinds has the functions that draw a plan with clients from a seed.
var kinds = map[string]func(seed uint64) plan{
	"none":            nowhere.plan,
	"memory":          inMemory.plan,
	"shared":          inStore.plan,
	"memory-payments": inMemory.payments,
	"shared-payments": inStore.payments,
	"filled":          filled,
	"tried":           tried,
}

// ids says where an application takes the ids of its records from.
type ids int

const (
	noIDs    ids = iota // the topic has no ids
	ownIDs              // each record has a new one
	drawnIDs            // from a few that all applications use at about the same time, in any order
	jobIDs              // from a list that other applications send, too: in the same order, but in other batches
)

var idNames = [...]string{"", "keys of its own", "keys that others draw, too", "the keys of a job that others run, too"}

// keyWeights are the relative frequencies of the actions on a topic with ids.
var keyWeights = [idPlaces][actions]int{
	inMemory: {6, 6, 2, 8, 10, 2, 10, 8, 8, 4, 5, 10, 3},
	inStore:  {6, 6, 2, 8, 10, 2, 12, 8, 8, 4, 5, 12, 3, cutStore: 12, stallStore: 8, restartStore: 6, emptyStore: 3},
}

// plan returns the plan of a seed. With ids, it has the brokers and the kinds of clients of the
// plan without ids.
func (place idPlace) plan(seed uint64) plan {
	p := draw(seed)
	p.kind = placeNames[place]
	if place == nowhere {
		return p
	}
	r := rand.New(rand.NewPCG(seed, uint64(place)))
	p.ids = idsPlan{place: place, by: pick(r, records.ByHeader, records.ByHeader, records.ByKey, records.ByContent), sites: 1}
	if place == inStore {
		p.ids.sites, p.ids.forward = pick(r, 1, 2, 2, 3), r.IntN(8) == 0
	} else {
		p.journal, p.ids.rebuild = r.IntN(3) > 0, r.IntN(3) == 0
	}
	requests, common := 0, pick(r, drawnIDs, jobIDs)
	// In a race, four applications send the same ids at the same time.
	p.ids.race = r.IntN(3) == 0
	for p.ids.race && len(p.clients) < 4 {
		c := draw(r.Uint64()).clients[0]
		c.id, c.partitions = len(p.clients), []int32{int32(r.IntN(p.partitions))}
		p.clients = append(p.clients, c)
	}
	for i := range p.clients {
		c := &p.clients[i]
		c.ids, c.withoutID = pick(r, ownIDs, common, common, common), pick(r, 0, 0, 0, 0, 30, 100)
		c.records, c.site, c.roams = 1+r.IntN(4), r.IntN(p.ids.sites), p.ids.sites > 1 && r.IntN(2) == 0
		c.think = pick(r, 0, 5*time.Millisecond, 50*time.Millisecond, c.think)
		c.variants = pick(r, 0, 0, 30)
		if p.ids.race {
			c.ids, c.think, c.batches = common, 0, min(c.batches, 4)
		}
		if c.content == toggled {
			c.content = unique
		}
		if p.ids.rebuild || r.IntN(4) > 0 { // ids are rebuilt only from records within the window
			c.times = current
		}
		requests += c.batches * len(c.partitions)
	}
	p.faults = nil
	for range r.IntN(9) {
		// Batches whose ids are known reach no broker.
		f := drawFault(r, keyWeights[place], 1+requests/2)
		aboutStore := f.action >= cutStore || place == inStore && slices.Contains([]action{slow, killProxy, drainProxy}, f.action)
		if f.action == cutStore || aboutStore && r.IntN(2) == 0 {
			f.moment = pick(r, claiming, claimed)
		}
		p.faults = append(p.faults, f)
	}
	if place == inStore && r.IntN(3) == 0 {
		late := pick(r, 3*time.Second, 4500*time.Millisecond, 8*time.Second)
		p.faults = append(p.faults, fault{moment: claimed, nth: 1 + r.IntN(1+requests/2), action: lateStore, time: late})
	}
	return p
}

// record returns the content of a batch's record i. It is called for all records of a partition in
// their order.
func (c *client) record(b *clientBatch, i int) string {
	value := c.plan.value(b.part.index, b.place, i)
	draw := func(what string, n int) int {
		return int(c.w.hash(what, c.name, int(b.part.index), b.place, i) % uint64(n))
	}
	if c.plan.ids == noIDs || draw("keyless", 100) < c.plan.withoutID {
		return value
	}
	var id string
	switch c.plan.ids {
	case ownIDs:
		id = "o" + b.recordName(i)
	case drawnIDs:
		id = fmt.Sprint("k", 2*b.place+draw("id", 6))
	case jobIDs: // some applications choose another partition than others
		id = fmt.Sprintf("j%d.%d", (int(b.part.index)+c.plan.id/2)%c.w.plan.partitions, b.part.records+i)
	}
	by := c.w.plan.ids.by
	if c.w.plan.ids.payments.isSet() {
		value = payment([...]int{10, 10, 10, 10, 10, 99}[draw("amount", 6)], b.recordName(i))
	}
	if draw("variant", 100) < c.plan.variants {
		switch draw("which", 3) {
		case 0:
			id = "again#" + id
		case 1:
			if by == records.ByHeader {
				return id + "#r="
			}
			return id + "="
		case 2:
			// After the refusal, a long-lived producer with a producer id would need a new epoch, and
			// one with acks=0 would lose its connection.
			if by == records.ByHeader && (c.plan.short || !c.plan.idempotent) && !c.plan.noAcks {
				value = invalid
			}
		}
	}
	switch by {
	case records.ByHeader:
		return id + "#" + value
	case records.ByKey:
		return id + "=" + [...]string{"a", "a", "a", "b"}[draw("value", 4)] // another value is another message
	}
	return id
}

// recordName returns a name for record i that no other record has.
func (b *clientBatch) recordName(i int) string {
	return fmt.Sprintf("%s.%d.%d.%d", b.c.name, b.part.index, b.place, i)
}

// idOf returns what makes a record unique, as docs/reference/rules.md defines it. has is false if the record
// has no id.
func (p idsPlan) idOf(content string) (key string, has bool) {
	switch p.by {
	case records.ByHeader:
		headers := strings.LastIndex(content, "#")
		if headers < 0 || strings.HasSuffix(content, "=") { // a tombstone is not the message whose id it has
			return content, headers >= 0
		}
		return content[:headers], true
	case records.ByKey:
		return content, strings.Contains(content, "=")
	}
	return content, true
}

func (p idsPlan) String() string {
	s := "keys by " + map[records.By]string{records.ByHeader: "header", records.ByKey: "record key", records.ByContent: "content"}[p.by]
	if p.payments.isSet() {
		s += fmt.Sprintf(" (compare=, dead letters: %v, only conflicts: %v, conflict=reject: %v)", p.payments.letters, p.payments.own, p.payments.rejects)
	}
	if p.race {
		s = "a race for " + s
	}
	if p.place == inMemory {
		return fmt.Sprintf("%s in memory, IDEMPOTENCY_REBUILD: %v", s, p.rebuild)
	}
	if p.trial.sites > 0 {
		s += fmt.Sprintf(", with the trial %+v,", p.trial)
	}
	return fmt.Sprintf("%s in a store that %d sites share, IDEMPOTENCY_STORE_DOWN=forward: %v, IDEMPOTENCY_REBUILD: %v", s, p.sites, p.forward, p.rebuild)
}
