package stamping

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/proxy/writer"
)

// After a long outage, a client's oldest message is about to expire. librdkafka gives a request only that message's time. So it
// leaves each connection within a second, and sends nearly the same records over the next one. It gets well with its first
// answer. If each attempt wrote that backlog into the dead-letter topic, all clients would queue there, and none would get one.
//
// So a record needs no letter if an attempt that its client has left has finished it. It is stored, or has its letter, and
// nobody got a success for it. Only a record that is equal in its timestamp, too, counts as the same.
//
// The left attempt is not dropped, although the retry has to wait for it. Without idempotence, Java sends its retries in
// another order, and only the first attempts have the right one.

// maxLeftRecords limits Left to about 8 MiB.
const maxLeftRecords = 200_000

// Left holds the records under a rule that were finished after their client had closed the connection. The zero value is empty.
type Left struct {
	records atomic.Int64

	mu      sync.Mutex
	byPlace map[stamp.Place]*leftRecords
}

type leftRecords struct {
	links   map[stamp.Record]dedup.Link // the connection that has finished each
	addedAt time.Time
}

func (l *Left) isEmpty() bool { return l.records.Load() == 0 }

func (l *Left) add(at stamp.Place, link dedup.Link, all []stamp.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byPlace == nil || l.records.Load()+int64(len(all)) > maxLeftRecords {
		l.byPlace = make(map[stamp.Place]*leftRecords)
		l.records.Store(0)
	}
	e := l.byPlace[at]
	if e == nil {
		e = &leftRecords{links: make(map[stamp.Record]dedup.Link)}
		l.byPlace[at] = e
	}
	before := len(e.links)
	for _, r := range all[:min(len(all), maxLeftRecords)] {
		e.links[r] = cmp.Or(e.links[r], link)
	}
	e.addedAt = time.Now()
	l.records.Add(int64(len(e.links) - before))
}

func (l *Left) hasPlace(at stamp.Place) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byPlace[at] != nil
}

// find returns for each record whether an older connection than link has finished it. One connection's records are no retries
// of each other.
func (l *Left) find(at stamp.Place, link dedup.Link, all []stamp.Record) []bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	found, e := make([]bool, len(all)), l.byPlace[at]
	for i, r := range all {
		found[i] = e != nil && e.links[r] != 0 && e.links[r] < link
	}
	return found
}

func (l *Left) forget(at stamp.Place) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.remove(at)
}

// remove is forget under the lock.
func (l *Left) remove(at stamp.Place) {
	if e := l.byPlace[at]; e != nil {
		l.records.Add(-int64(len(e.links)))
		delete(l.byPlace, at)
	}
}

// Sweep forgets the places to which nothing was added since a time.
func (l *Left) Sweep(before time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for at, e := range l.byPlace {
		if e.addedAt.Before(before) {
			l.remove(at)
		}
	}
}

// noteLeft is called for each stored part under a rule. After a success that its client can read, an equal record is another
// message again.
func (s *Step) noteLeft(part *writer.Part) {
	at := part.Request.Stamps[part.Index].Place
	switch {
	case part.Request.Acks0:
	case s.client.Disconnected.Load():
		if all, err := s.cfg.Receipts.Digest(part.Batch); err == nil {
			s.cfg.Left.add(at, s.client.Link, all)
		}
	case !s.cfg.Left.isEmpty():
		s.cfg.Left.forget(at)
	}
}

// FinishedBefore implements idfilter.Receipts.
func (s *Step) FinishedBefore(part *writer.Part) []bool {
	at := part.Request.Stamps[part.Index].Place
	if s.cfg.Left.isEmpty() || !s.cfg.Left.hasPlace(at) {
		return nil
	}
	all, _ := s.cfg.Receipts.Digest(part.Batch)
	return s.cfg.Left.find(at, s.client.Link, all)
}
