package writer

import (
	"slices"
	"time"

	"github.com/oncegate/oncegate/proxy/writer/core"
)

// A broker reads a connection's next request only when it has answered the one before, and a quota's throttle time has passed.
// It still does so after the connection has ended. A batch with a mark that waited there could be stored long after a search
// has missed it, behind its retry and newer values. So it waits here instead, until the broker will read it at once.

// linkQueue has the writers that wait until a link's broker reads again.
type linkQueue struct {
	writers []*Writer
	since   int64 // when the first came
	// throttledUntil is the end of the throttle time in the last response to a Produce request.
	throttledUntil int64
	// lingersUntil holds back all batches, and markSentAt says whether that pays; see lingerOn.
	lingersUntil, markSentAt int64
}

func (q *linkQueue) opensAt() int64 { return max(q.throttledUntil, q.lingersUntil) }

// A link lingers for a part of a round trip, if it has carried a mark within markRecency.
const (
	lingersPerTrip = 10
	maxLinger      = 10 * time.Millisecond
	markRecency    = time.Second
)

// lingerOn is called after the response to a Produce request. Many clients have five requests in flight, and now send as many new
// ones as were answered. If the first left alone, the others would wait for a whole round trip. That halves the throughput to a
// far broker.
func (s *Set) lingerOn(l *link, roundTrip int64) {
	now := s.cfg.Clock.Now()
	hasMarks := l.queue.markSentAt != 0 && now-l.queue.markSentAt < int64(markRecency)
	if hasMarks && s.isFar && s.waitingBytes < maxWaitingNear && s.conn.Queued(1) != nil && l.isRead(now) {
		l.queue.lingersUntil = now + min(roundTrip/lingersPerTrip, int64(maxLinger))
	}
}

// isRead reports whether the link is free for a mark: no Produce request is unanswered, and neither a throttle nor the linger holds.
// Other requests don't count, since the broker answers them at once.
func (l *link) isRead(now int64) bool {
	isProduce := func(f *flight) bool { return f.reply == nil }
	return now >= l.queue.opensAt() && !slices.ContainsFunc(l.flights, isProduce)
}

// admits reports whether the batch of a plan may be sent now.
func (l *link) admits(w *Writer, plan *core.Plan[*Part], now int64) bool {
	// A batch with a producer id waits only behind a mark, which a steady stream of those would keep out for ever. Once
	// the link is free, they all go, so that they keep their five batches in a round trip.
	if first := &plan.Parts[0]; !first.NeedsMark && !first.Stamp.IsMark() {
		return now >= l.queue.lingersUntil && (len(l.queue.writers) == 0 || l.queue.since == now)
	}
	if !l.isRead(now) {
		return false
	}
	size := 0
	for i := range plan.Parts {
		size += plan.Parts[i].Bytes
	}
	return l.next == nil || l.next.hasRoom(w, joinedRoom(size)) && l.mayShareRequest(w, plan.Acks)
}

// enqueue makes a writer wait for a link.
func (s *Set) enqueue(w *Writer, l *link, now int64) {
	if len(l.queue.writers) == 0 {
		l.queue.since = now
	}
	if w.queuedOn != l {
		l.queue.writers = append(l.queue.writers, w)
	}
	w.queuedOn, w.sentOn = l, l
	s.awaitOpening(l, now)
}

func (s *Set) awaitOpening(l *link, now int64) {
	if at := l.queue.opensAt(); now < at {
		s.wakeAt(at, now)
	}
}

// dequeue puts the writers that wait for a link before the other ready ones, if its broker reads again. l may be nil.
func (s *Set) dequeue(l *link, now int64) {
	if l == nil || len(l.queue.writers) == 0 {
		return
	}
	if !l.isRead(now) {
		s.awaitOpening(l, now)
		return
	}
	all := append(l.queue.writers, s.ready...)
	l.queue.writers, s.ready = nil, s.ready[:0]
	for _, w := range all {
		w.isReady = false
		if w.queuedOn == l {
			w.queuedOn = nil
		}
	}
	for _, w := range all {
		s.setReady(w)
	}
}

// queuedFor returns how long the broker has not read the link that a writer waits for, or 0.
func (w *Writer) queuedFor(now int64) int64 {
	if w.queuedOn == nil || w.queuedOn != w.link {
		return 0
	}
	return now - w.link.queue.since
}
