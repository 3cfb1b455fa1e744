package simulate

import (
	"fmt"
	"maps"
	"slices"
)

// ledger is the referee's book for a topic with ids. It has an entry for each message. All records
// with the same id are one message, whoever sends them to whatever partition. A record without an id
// is a message of its own. The referee looks only at the clients and at the log.
type ledger map[string]*entry

type entry struct {
	account    string // see accountOf
	withoutID  bool
	records    int      // of the applications
	arrivals   int      // how often it has reached a proxy
	unasked    int      // arrivals with acks=0
	owed       bool     // it must be in the log
	restarts   int      // how often a process has lost its id
	excused    int      // further copies that the promise allows, if it has arrived often enough
	partitions []int32  // to which it was sent
	contents   []string // with which it was sent
}

// accountOf returns the name under which the copies of a record are counted. Equal records without a
// id can't be told apart in the log, so they share an account for each partition.
func (w *world) accountOf(partition int32, content string) string {
	if key, has := w.plan.ids.idOf(content); has {
		return "key " + key
	}
	return fmt.Sprintf("%s in partition %d", content, partition)
}

// entryOf returns the entry for record i of a batch.
func (w *world) entryOf(b *clientBatch, i int) *entry {
	account := w.accountOf(b.part.index, b.values[i])
	name := account
	_, has := w.plan.ids.idOf(b.values[i])
	if !has {
		name = b.recordName(i)
	}
	if w.ledger[name] == nil {
		w.ledger[name] = &entry{account: account, withoutID: !has}
	}
	return w.ledger[name]
}

// copies counts the records of the log, by account.
func (w *world) copies() map[string]int {
	all := make(map[string]int)
	for _, p := range w.log.partitions {
		for _, content := range p.log {
			all[w.accountOf(p.index, content)]++
		}
	}
	return all
}

// idsArrived notes that a batch has reached a proxy.
func (w *world) idsArrived(b *clientBatch) {
	unchecked := w.plan.ids.forward && w.store != nil && w.now() < w.store.troubled
	for i := range b.values {
		e := w.entryOf(b, i)
		e.arrivals++
		e.contents = append(e.contents, b.values[i])
		e.partitions = append(e.partitions, b.part.index)
		if b.reached == 0 {
			e.records++
		}
		if b.c.plan.noAcks {
			e.unasked++
		}
		// Nothing tells the retry of a record without an id or a producer id from a new record.
		if unchecked || e.withoutID && !b.c.plan.idempotent {
			e.excused++
		}
	}
	b.reached = w.now()
}

// storeLost notes that the store has lost ids. Each message that came before may be stored once more, unless its id is
// read from the log.
func (w *world) storeLost() {
	copies := w.copies()
	for _, e := range w.ledger {
		if !w.isRebuilt(e, copies) {
			e.excused++
		}
	}
}

func (w *world) isRebuilt(e *entry, copies map[string]int) bool {
	return w.plan.ids.rebuild && !e.withoutID && copies[e.account] > 0
}

// memoryLost notes that a process begins without the ids of the previous one. Each message that came
// before may be stored once more, unless its id is rebuilt from the log.
func (w *world) memoryLost() {
	copies := w.copies()
	for _, e := range w.ledger {
		if !w.isRebuilt(e, copies) {
			e.restarts++
		}
	}
}

// allowed returns how many duplicates of a message the promise allows.
func (w *world) allowed(e *entry) int {
	n := e.excused + e.restarts
	most := max(0, e.arrivals-1)
	if w.lossy > 0 { // after a fault, a batch with acks=0 may be forwarded as it came
		n += e.unasked
		if w.plan.ids.payments.letters { // then also with the records that its earlier turns have stored
			most += e.unasked
		}
	}
	return min(n, most)
}

// idsUnchecked notes that requests which have arrived may be forwarded without a look at their ids.
func (w *world) idsUnchecked() {
	for _, e := range w.ledger {
		e.excused += e.arrivals
	}
}

// idsAcknowledged checks a success when the client gets it.
func (w *world) idsAcknowledged(b *clientBatch) {
	copies := w.copies()
	for i, content := range b.values {
		e := w.entryOf(b, i)
		e.owed = true
		if copies[e.account] == 0 {
			w.violate("early: %s is acknowledged, but %s is not in the log", b, content)
			return
		}
	}
	if w.plan.ids.payments.isSet() {
		w.paymentsAcknowledged(b)
	}
	if b.offset >= 0 {
		w.checkOffset(b)
	}
	if !w.keepsOrder(b.part) {
		return
	}
	// Some clients take a success as one for all earlier batches, too.
	for _, earlier := range b.part.batches[:b.place] {
		for i, content := range earlier.values {
			if earlier.state != gaveUp && copies[w.entryOf(earlier, i).account] == 0 {
				w.violate("order: %s is acknowledged, but %s of an earlier batch is not in the log", b, content)
				return
			}
		}
	}
}

// checkOffset checks that the log has a batch's messages at the offset that the client got.
func (w *world) checkOffset(b *clientBatch) {
	p := w.log.partitions[b.part.index]
	there := p.log[min(int(b.offset), len(p.log)):min(int(b.offset)+len(b.values), len(p.log))]
	accounts := func(contents []string) (all []string) {
		for _, content := range contents {
			all = append(all, w.accountOf(p.index, content))
		}
		return all
	}
	if !slices.Equal(accounts(there), accounts(b.values)) {
		w.violate("offset: %q were acknowledged at offset %d of partition %d, but there the log has %q", b.values, b.offset, p.index, there)
	}
}

// keepsOrder reports whether the promise says that a client's batches are stored in their order.
func (w *world) keepsOrder(part *clientPart) bool {
	c := part.batches[0].c
	if c.plan.inFlight == 1 {
		return !c.plan.noAcks
	}
	return w.dedup && c.plan.idempotent && !c.moved && w.log.partitions[part.index].leaderEpoch == 0
}

// verifyIDs checks the log of a topic with ids. It counts each account both ways: a message that was
// acknowledged needs a copy, and a copy needs a message.
func (w *world) verifyIDs() {
	type sums struct {
		owed, meant, allowed int
		partitions           []int32
	}
	w.oweUnasked()
	accounts, copies := make(map[string]sums), w.copies()
	for name := range copies {
		accounts[name] = sums{}
	}
	for _, e := range w.ledger {
		a := accounts[e.account]
		if e.owed {
			a.owed++
		}
		a.meant += min(1, e.arrivals)
		a.allowed += w.allowed(e)
		a.partitions = append(a.partitions, e.partitions...)
		accounts[e.account] = a
		if !e.withoutID && e.records > 0 {
			w.sum.keys++
			w.sum.repeats += e.records - 1
		}
	}
	for _, name := range slices.Sorted(maps.Keys(accounts)) {
		a, n := accounts[name], copies[name]
		more := max(0, n-a.meant)
		w.sum.duplicates += more
		switch {
		case n < a.owed:
			w.sum.lost += a.owed - n
			w.violate("lost: %s is owed for %d messages, but the log has only %d copies", name, a.owed, n)
		case !w.dedup:
		case more > a.allowed:
			w.sum.forbidden += more - a.allowed
			w.violate("twice: %s must be stored %d times, and the promise allows %d duplicates, but the log has %d copies", name, a.meant, a.allowed, n)
		default:
			w.sum.allowed += more
		}
	}
	for _, p := range w.log.partitions {
		for _, content := range p.log {
			if !slices.Contains(accounts[w.accountOf(p.index, content)].partitions, p.index) {
				w.violate("astray: %s is in partition %d, but nobody sent it there", content, p.index)
			}
		}
	}
	for _, c := range w.clients {
		for _, part := range c.parts {
			for _, b := range part.batches {
				w.sum.batch(b)
			}
			if c.plan.ids == ownIDs && w.keepsOrder(part) {
				w.keyOrder(part)
			}
		}
	}
	w.sum.pipelines = w.counted[claimed]
}

// oweUnasked notes that the messages with acks=0 must be in the log, if no fault was in their way.
func (w *world) oweUnasked() {
	for _, c := range w.clients {
		if !c.plan.noAcks || c.plan.resets || w.lossy > 0 {
			continue
		}
		for _, part := range c.parts {
			for _, b := range part.batches {
				for i := range b.values {
					e := w.entryOf(b, i)
					e.owed = e.owed || b.reached > 0
				}
			}
		}
	}
}

// keyOrder checks that the log has a client's records in their order. Nobody else has their ids.
// Records without an id don't count, since an error can change their place.
func (w *world) keyOrder(part *clientPart) {
	log, last := w.log.partitions[part.index].log, -1
	for _, b := range part.batches {
		for i, content := range b.values {
			first := slices.Index(log, content)
			if e := w.entryOf(b, i); first < 0 || b.state == gaveUp || e.withoutID || e.records > 1 {
				continue
			}
			if first < last {
				w.violate("order: in the log of partition %d, %s is in front of a record that was sent earlier", part.index, content)
			}
			last = max(last, first)
		}
	}
}
