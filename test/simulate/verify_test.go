package simulate

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// position is the position of a record.
type position struct {
	partition int32
	offset    int64
}

// acknowledged checks an acknowledgement when the client gets it. The records must be in the log, and
// no other batch may have been acknowledged with them.
func (w *world) acknowledged(b *clientBatch) {
	p := w.log.partitions[b.part.index]
	if b.offset < 0 {
		w.sum.withoutOffset++
	}
	if w.ledger != nil {
		w.idsAcknowledged(b)
		return
	}
	if b.offset < 0 {
		if !slices.Contains(p.log, b.values[0]) {
			w.violate("early: %s is acknowledged, but not in the log yet", b)
		}
		return
	}
	end := min(int(b.offset)+len(b.values), len(p.log))
	if int(b.offset) >= end || !slices.Equal(p.log[b.offset:end], b.values) {
		w.violate("offset: %s was acknowledged at offset %d of partition %d, but there the log has %q", b, b.offset, p.index, p.log[min(int(b.offset), len(p.log)):end])
		return
	}
	for i := range b.values {
		at := position{p.index, b.offset + int64(i)}
		if other := w.claimed[at]; other != nil {
			w.violate("lost: %s and %s were both acknowledged at offset %d of partition %d", other, b, at.offset, p.index)
			return
		}
		w.claimed[at] = b
	}
}

// forgotten reports whether a batch is stored, but the broker no longer knows it among the producer's
// last batches. The broker has restarted, or five other batches came after it returned an error for
// this one. Then it refuses a retry as out of order, also without the proxy. The simulation treats
// the batch as acknowledged.
func (w *world) forgotten(c *client, b *clientBatch) bool {
	p := w.log.partitions[b.part.index]
	s := p.producers[c.pid]
	if s == nil || !slices.Contains(p.log, b.values[0]) {
		return false
	}
	if slices.ContainsFunc(s.batches, func(x stored) bool { return x.first == b.first }) {
		return false
	}
	w.sum.forgotten++
	return true
}

// verify checks the log after the run.
func (w *world) verify() {
	w.sum.runs, w.sum.producers = 1, len(w.clients)
	for _, f := range w.struck {
		w.sum.struck[f.action]++
	}
	switch {
	case w.book != nil:
		if len(w.found) == 0 { // otherwise the run was stopped halfway
			w.book.verify()
		}
	case w.ledger != nil:
		w.verifyIDs()
	default:
		w.verifyRecords()
	}
	if len(w.found) > 0 {
		w.sum.broken = 1
	}
}

// verifyRecords checks the log of a topic without a rule.
func (w *world) verifyRecords() {
	for _, p := range w.log.partitions {
		w.count(p)
	}
	for _, c := range w.clients {
		for _, part := range c.parts {
			sequences, waits := c.plan.idempotent && !c.plan.short, c.plan.inFlight == 1 && !c.plan.noAcks
			if w.dedup && (sequences || waits && !part.disorder) {
				w.order(part)
			}
		}
	}
}

// account counts the records of a partition that have the same content.
type account struct {
	copies    int // in the log
	successes int // acknowledged
	unasked   int // sent with acks=0; no fault was in the way, so they must be stored
	meant     int // that the clients wanted to store
	allowed   int // duplicates that the promise allows
	sizes     map[int]bool
}

// count compares the log of a partition with the batches that the clients have sent to it.
func (w *world) count(p *partition) {
	accounts := make(map[string]*account)
	of := func(content string) *account {
		if accounts[content] == nil {
			accounts[content] = &account{sizes: make(map[int]bool)}
		}
		return accounts[content]
	}
	for _, content := range p.log {
		of(content).copies++
	}
	for _, c := range w.clients {
		for _, part := range c.parts {
			if part.index != p.index {
				continue
			}
			for _, b := range part.batches {
				w.sum.batch(b)
				for _, content := range b.values {
					a := of(content)
					a.meant += min(1, b.tries)
					a.allowed += b.extra + b.unproven()
					a.sizes[len(b.values)] = true
					switch {
					case b.state == acked:
						a.successes++
					case c.plan.noAcks && w.mustArrive(b):
						a.unasked++
					}
				}
			}
		}
	}
	for _, content := range slices.Sorted(maps.Keys(accounts)) {
		a := accounts[content]
		more := max(0, a.copies-a.meant)
		w.sum.duplicates += more
		switch {
		case a.copies < a.successes:
			w.sum.lost += a.successes - a.copies
			w.violate("lost: %s was acknowledged %d times, but the log of partition %d has only %d copies", content, a.successes, p.index, a.copies)
		case a.copies < a.successes+a.unasked:
			w.violate("dropped: %s was acknowledged %d times and sent %d times with acks=0, but the log of partition %d has only %d copies", content, a.successes, a.unasked, p.index, a.copies)
		case !w.dedup:
		case more > a.allowed && len(a.sizes) == 1:
			w.sum.forbidden += more - a.allowed
			w.violate("twice: %s must be stored %d times, and the promise allows %d duplicates, but the log of partition %d has %d copies", content, a.meant, a.allowed, p.index, a.copies)
		default:
			w.sum.allowed += more
		}
	}
}

// mustArrive reports whether a batch with acks=0 reached the proxy before any fault could affect it.
func (w *world) mustArrive(b *clientBatch) bool {
	return len(b.came) > 0 && !b.c.plan.resets && (w.lossy == 0 || b.reached+200*time.Millisecond < w.lossy)
}

// order checks the records of a client that sends in order. Unique records must be in the log in the
// same order. The last value of a key must be the one that was acknowledged last, or a later one.
func (w *world) order(part *clientPart) {
	log := w.log.partitions[part.index].log
	last := -1
	ends := make(map[string][]string) // by key
	for _, b := range part.batches {
		for _, v := range b.values {
			key, _, isKeyed := strings.Cut(v, "=")
			switch {
			case isKeyed && b.state == acked:
				ends[key] = []string{v}
			case isKeyed && b.tries > 0:
				ends[key] = append(ends[key], v)
			case b.c.plan.content == unique && b.state != gaveUp: // batches that were given up may be stored later
				first := slices.Index(log, v)
				if first >= 0 && first < last {
					w.violate("order: in the log of partition %d, %s is in front of a record that was sent earlier", part.index, v)
				}
				last = max(last, first)
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(ends)) {
		at := len(log) - 1
		for at >= 0 && !strings.HasPrefix(log[at], key+"=") {
			at--
		}
		if at >= 0 && !slices.Contains(ends[key], log[at]) {
			w.violate("old: in partition %d, the last value of the key is %s, but it must be one of %v", part.index, log[at], ends[key])
		}
	}
}

func (w *world) report() string {
	return fmt.Sprintf("%d violations:\n  %s", len(w.found), strings.Join(w.found, "\n  "))
}
