package simulate

import (
	"maps"
	"slices"
	"time"
)

// book is the referee for streams. It looks only at the clients and at the log, and knows each record
// that was ever stored, also after compaction. What needs a twin is in twin_test.go.
type book struct {
	w         *world
	named     map[messageName]*message
	rows      map[string][]*message // by record key, in the application's order
	at        map[position]*message
	copies    map[string]int // by content
	successes map[string]int // by content
	questions int            // bytes of the brokers' answers to other requests than Produce

	// What the producers have caused by their retries:
	overtaken int // messages that lie behind a newer one with their key
	oldValues int // keys that end with another value than the application's last
}

func newBook(w *world) *book {
	return &book{
		w: w, named: make(map[messageName]*message), rows: make(map[string][]*message), at: make(map[position]*message),
		copies: make(map[string]int), successes: make(map[string]int),
	}
}

func (b *book) enter(m *message) {
	b.named[messageName{m.key, m.time}] = m
	b.rows[m.key] = append(b.rows[m.key], m)
}

// messagesOf returns the messages in a batch that has reached a broker.
func (b *book) messagesOf(partition int32, batch []byte) (all []*message) {
	header, records := decodeRecords(batch)
	for _, r := range records {
		m := b.named[messageName{string(r.Key), header.FirstTimestamp + r.TimestampDelta64}]
		if m == nil || m.content != contentOf(&r) || m.part.index != partition {
			b.w.violate("astray: nobody has sent %s with this timestamp to partition %d", contentOf(&r), partition)
			return nil
		}
		all = append(all, m)
	}
	return all
}

// stored notes that a broker has appended a batch.
func (b *book) stored(partition int32, offset int64, batch []byte) {
	for i, m := range b.messagesOf(partition, batch) {
		m.offsets = append(m.offsets, offset+int64(i))
		b.at[position{partition, offset + int64(i)}] = m
		b.copies[m.content]++
		if m.of.plan.noAcks && m.done == 0 {
			m.done = b.w.now()
		}
	}
}

// refused notes that a fault has made a broker refuse a batch. It may store the next one.
func (b *book) refused(partition int32, batch []byte) {
	all := b.messagesOf(partition, batch)
	for _, m := range all {
		m.refusals = append(m.refusals, all)
	}
}

// removed notes that the cleaner has removed a record. After a fault, its outcome may still be unknown.
func (b *book) removed(at position) {
	if m := b.at[at]; m != nil && m.done == 0 && len(b.w.struck) > 0 {
		m.compacted = true
	}
}

// acknowledged checks a success when the client gets it. The offset of a retry need not be right.
func (b *book) acknowledged(batch []*message, offset int64) {
	log := b.w.log.partitions[batch[0].part.index].log
	isRetry := slices.ContainsFunc(batch, func(m *message) bool { return len(m.tries) > 1 })
	for i, m := range batch {
		m.done = b.w.now()
		b.successes[m.content]++
		at := int(offset) + i
		switch {
		case len(b.w.found) > 0: // the run is about to stop
		case m.of.plan.replaysAt > 0 && b.copies[m.content] > 0: // one copy pays for all its successes
		case b.successes[m.content] > b.copies[m.content]:
			b.w.violate("early: %v is acknowledged, but the log has no copy for this success", m)
		case offset >= 0 && !isRetry && (at >= len(log) || log[at] != m.content):
			b.w.violate("offset: %v is acknowledged at offset %d, but is not there", m, at)
		}
	}
}

// complete reports whether the log has as many copies as there are messages. With acks=0, they can be on
// their way long after the client has sent them.
func (b *book) complete() bool { return len(b.at) >= len(b.named) || b.w.plan.hasReplay() }

// finding is an invariant that is broken for some messages or keys.
type finding struct {
	count int
	first []any // the arguments that describe the first of them
}

func (f *finding) add(args ...any) {
	if f.count++; f.count == 1 {
		f.first = args
	}
}

func (f *finding) report(w *world, format string) {
	if f.count > 0 {
		w.violate(format, append([]any{f.count}, f.first...)...)
	}
}

// verify checks the log after the run.
func (b *book) verify() {
	if b.w.plan.hasReplay() {
		b.verifyReplay()
		return
	}
	var lost, old, order, twice, failed finding
	for _, key := range slices.Sorted(maps.Keys(b.rows)) {
		row := b.rows[key]
		shareCopies(row)
		if i := slices.IndexFunc(row, func(m *message) bool { return len(m.offsets) == 0 }); i >= 0 {
			lost.add(row[i])
			continue
		}
		last := slices.MaxFunc(row, func(x, y *message) int { return int(x.lastOffset() - y.lastOffset()) })
		switch newest := row[len(row)-1]; {
		case last.content == newest.content:
		case mayOvertake(newest, last):
			b.oldValues++
		default:
			old.add(last, newest)
		}
		for i, m := range row {
			newer := slices.DeleteFunc(slices.Clone(row[i+1:]), func(y *message) bool { return !liesBehind(m, y, replaced(y, row)) })
			if k := slices.IndexFunc(newer, func(y *message) bool { return !mayOvertake(y, m) }); k >= 0 {
				order.add(m, m.offsets, newer[k], newer[k].offsets)
			} else if len(newer) > 0 {
				b.overtaken++
			}
			if len(m.tries) > 1 && m.of.isShielded() {
				failed.add(m)
			}
			b.w.sum.duplicates += m.spareCopies()
			if b.w.dedup && m.spareCopies() > allowedDuplicates(m, row) {
				twice.add(m, m.offsets)
			}
		}
	}
	lost.report(b.w, "lost: %d keys lack a message in the log, such as %v")
	old.report(b.w, "old: %d keys have a wrong last value; one ends with %v instead of %v")
	order.report(b.w, "order: %d messages lie behind a newer one with their key, such as %v at %v behind %v at %v")
	failed.report(b.w, "failed: the client had to send %d messages again, such as %v")
	twice.report(b.w, "twice: %d messages have more copies than the promise allows, such as %v at %v")
}

func (m *message) lastOffset() int64 { return m.offsets[len(m.offsets)-1] }

// spareCopies returns how many copies of a message pay for no message.
func (m *message) spareCopies() int { return len(m.offsets) - 1 - m.lent }

// shareCopies gives each message without a copy a spare one of an equal message. Equal messages differ
// only in their timestamps, so the open copy of one may pay for the other. A message that directly
// follows an equal one changes no value, so for the order it lies where that one does.
func shareCopies(row []*message) {
	for n, m := range row {
		if len(m.offsets) > 0 {
			continue
		}
		followsEqual := n > 0 && row[n-1].content == m.content && len(row[n-1].offsets) > 0
		if followsEqual && row[n-1].spareCopies() > 0 {
			row[n-1].lent++
			m.offsets = []int64{row[n-1].lastOffset()}
		} else if i := slices.IndexFunc(row, func(x *message) bool { return x.content == m.content && x.spareCopies() > 0 }); i >= 0 {
			m.offsets = []int64{row[i].lastOffset()}
			row[i].offsets = row[i].offsets[:len(row[i].offsets)-1]
			if followsEqual {
				m.offsets[0] = max(m.offsets[0], row[n-1].lastOffset())
			}
		}
	}
}

// liesBehind reports whether the log has x behind y, by their first copies or by their last ones. So
// x y x y is in order, but neither y x y nor x y x is. Only the first copies count if y is replaced.
func liesBehind(x, y *message, replaced bool) bool {
	return x.content != y.content && (x.offsets[0] > y.offsets[0] || !replaced && x.lastOffset() > y.lastOffset())
}

// replaced reports whether a message with an id was retried, and its row has a later one without an id. A second
// copy of the first would be a duplicate that changes no last value.
func replaced(m *message, row []*message) bool {
	return len(m.tries) > 1 && m.hasID() && slices.ContainsFunc(row, func(later *message) bool {
		return later.place > m.place && !later.hasID()
	})
}

// isShielded reports whether a stream must get from Oncegate what an idempotent producer gets from Kafka.
func (s *stream) isShielded() bool {
	hasWriter := !s.plan.idempotent || s.w.plan.ids.place != nowhere && s.w.plan.change == ruleChange{}
	return s.w.dedup && !s.w.direct && hasWriter && !s.plan.noAcks && s.w.plan.hidesFaults()
}

// mayOvertake reports whether the promise allows that y lies in front of the older message x.
func mayOvertake(y, x *message) bool {
	if x.of.plan.idempotent || x.of.isShielded() {
		return false
	}
	// The client has sent x again after its last try of y.
	if x.tries[len(x.tries)-1].correlation > y.tries[len(y.tries)-1].correlation {
		return true
	}
	// It has sent y over another connection while x was in flight.
	for _, a := range x.tries {
		if slices.ContainsFunc(y.tries, func(b *streamRequest) bool { return b.on != a.on && b.sent >= a.sent && b.sent < a.ended }) {
			return true
		}
	}
	// Kafka has refused a batch with x, and could store the next one.
	return slices.ContainsFunc(x.refusals, func(batch []*message) bool { return !slices.Contains(batch, y) })
}

// isStoredAgain reports whether the log may not show the first attempt of a message that is known by its id or its
// sequence. Either the user may not read, or it was compacted while its outcome was unknown. Compaction is no excuse
// if leaders only move. A missing right is none for an idempotent producer, whose retries are whole batches.
func (m *message) isStoredAgain() bool {
	p := &m.of.w.plan
	isHidden := m.compacted && !p.onlyElections() || p.setting.writeOnly && len(m.tries) > 1 && !m.of.plan.idempotent
	return isHidden && (m.hasID() || m.of.plan.idempotent && p.ids.place != nowhere)
}

// followsSecondCopy reports whether m's first copy lies before the second one of another message in its row. m must
// then be stored again, too.
func followsSecondCopy(m *message, row []*message) bool {
	return slices.ContainsFunc(row, func(x *message) bool {
		return x.isStoredAgain() && len(x.offsets) > 1 && x.lastOffset() > m.offsets[0]
	})
}

// allowedDuplicates returns how many further copies of a message the promise allows. row has all messages
// with its key.
func allowedDuplicates(m *message, row []*message) int {
	retries := len(m.tries) - 1
	hasRule := m.of.w.plan.ids.place != nowhere
	switch {
	case m.isStoredAgain(), followsSecondCopy(m, row): // also if it came only once, in a slot that had to be read back
		return retries + 1
	case m.of.plan.idempotent, m.of.isShielded():
		return 0
	case hasRule && !m.hasID(): // it is stored each time
		return retries
	}
	allowed := 0
	// A retry is stored again so that it is the last value. With an id, only behind a record without one.
	for i := 1; i < len(m.offsets); i++ {
		between := func(offset int64) bool { return offset > m.offsets[i-1] && offset < m.offsets[i] }
		if slices.ContainsFunc(row, func(x *message) bool { return !x.hasID() && slices.ContainsFunc(x.offsets, between) }) {
			allowed++
		}
	}
	// A success counts as delivered if it was on its way when the connection was reset.
	for _, a := range m.tries[:retries] {
		if !m.hasID() && a.succeeded(m.part.index) && !a.on.conn.finished() {
			allowed++
		}
	}
	return min(allowed, retries)
}

// waits returns how long the messages have waited that were made from some time on, in ascending order.
func (s *stream) waits(from time.Duration) (all []time.Duration) {
	for _, p := range s.parts {
		for _, m := range p.messages {
			if m.made >= from {
				all = append(all, m.done-m.made)
			}
		}
	}
	slices.Sort(all)
	return all
}
