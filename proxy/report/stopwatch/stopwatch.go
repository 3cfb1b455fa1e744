// Package stopwatch measures the time that Oncegate adds to Produce requests.
package stopwatch

import (
	"time"

	"github.com/oncegate/oncegate/proxy/stats"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/clock"
)

// TimedEach says that one in so many Produce requests of a session is timed. Reading the clock for each
// request would cost more than all other counters together.
const TimedEach = 4

// Watch measures the time that Oncegate adds to a Produce request, one request at a time.
// The time runs from reading the request to handing it to the upstream connection. It runs
// again from reading the broker's response to handing it to the client's connection. The time in
// between is the broker's. All times are on the proxy's clock.
type Watch struct {
	seen      int   // number of Produce requests; used by the request goroutine
	arrivedAt int64 // when the current request was read; 0 if it is not timed

	// Guarded by the session's mu.
	timed     *step.Request // the request that is being timed, or nil
	read      int64         // when it was read
	forwarded int64         // when it was handed to the upstream; 0 if it wasn't yet
	isSpoilt  bool          // some of its time is Kafka's, as for dead letters; so it is not counted

	respondedAt int64 // when its response was read; used by the response goroutine

	// Guarded by the outbox's lock.
	before   time.Duration // the time added on the way to the broker
	queuedAt int64         // when the response was read; 0 unless it waits to be written
}

// Arrive counts a Produce request. If it is to be timed, Arrive records when it was read.
func (w *Watch) Arrive(c *clock.Clock) {
	w.arrivedAt = 0
	w.seen++
	if w.seen%TimedEach == 1 {
		w.arrivedAt = c.Now()
	}
}

// Queued starts timing p, unless another request is being timed. The caller holds the session's mu.
func (w *Watch) Queued(p *step.Request) {
	if w.arrivedAt != 0 && w.timed == nil {
		w.timed = p
		w.read = w.arrivedAt
		w.forwarded = 0
		w.isSpoilt = false
		p.Timed = true
	}
}

// Forward records that the queued requests are about to be written upstream. The write itself may block
// because of the broker, so it doesn't count. The caller holds the session's mu.
func (w *Watch) Forward(c *clock.Clock) {
	if w.timed != nil && w.forwarded == 0 {
		w.forwarded = c.Now()
	}
}

// Answer records when the response to a request was read.
func (w *Watch) Answer(c *clock.Clock, to *step.Request) {
	if to.Timed {
		w.respondedAt = c.Now()
	}
}

// Gathered records that the response to p waits to be written to the client. The caller holds the
// session's mu and the outbox's lock.
func (w *Watch) Gathered(p *step.Request) {
	if w.timed == nil {
		return
	}
	// Responses keep their order, so p is the timed request, or one that it has waited for.
	for i := range p.Stamps {
		w.isSpoilt = w.isSpoilt || p.Stamps[i].WaitedForKafka
	}
	if w.timed != p {
		return
	}
	w.timed = nil
	if !w.isSpoilt && w.forwarded != 0 && w.respondedAt != 0 && w.queuedAt == 0 {
		w.before = time.Duration(w.forwarded - w.read)
		w.queuedAt = w.respondedAt
	}
	w.respondedAt = 0
}

// Writing counts the added time of a request whose response is about to be written. The caller holds
// the outbox's lock.
func (w *Watch) Writing(c *clock.Clock, added *stats.Latencies) {
	if w.queuedAt != 0 {
		added.Observe(w.before + time.Duration(c.Now()-w.queuedAt))
		w.queuedAt = 0
	}
}
