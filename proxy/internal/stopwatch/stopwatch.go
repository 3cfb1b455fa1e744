// Package stopwatch measures the time that Oncegate adds to Produce requests.
package stopwatch

import (
	"time"

	"github.com/oncegate/oncegate/proxy/internal/clock"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/stats"
)

// Every TimedEach-th Produce request of a session is timed. Reading the clock for each one
// would cost more than all other counters together.
const TimedEach = 4

// Watch measures the time that Oncegate adds to a Produce request, one request at a time.
// The time runs from reading the request to handing it to the upstream connection. It runs
// again from reading the broker's answer to handing it to the client's connection. The time in
// between is the broker's. All times are on the proxy's clock.
type Watch struct {
	seen int   // number of Produce requests; used by the request goroutine
	came int64 // when the current request was read; 0 if it is not timed

	// Guarded by the session's mu.
	timed     *step.Request // the request that is being timed, or nil
	read      int64         // when it was read
	forwarded int64         // when it was handed to the upstream; 0 if it wasn't yet

	answered int64 // when its answer was read; used by the answer goroutine

	// Guarded by the outbox's lock.
	before     time.Duration // the time added on the way to the broker
	answerRead int64         // when the answer was read that is still to be written; 0 if there is none
}

// Arrive notes when a Produce request came, if it is one that is timed.
func (w *Watch) Arrive(c *clock.Clock) {
	w.came = 0
	if w.seen++; w.seen%TimedEach == 1 {
		w.came = c.Now()
	}
}

// Queued starts timing p; the session's mu is held.
func (w *Watch) Queued(p *step.Request) {
	if w.came != 0 && w.timed == nil {
		w.timed, w.read, w.forwarded = p, w.came, 0
		p.Timed = true
	}
}

// Forward records that the queued requests are about to be written upstream; the session's mu
// is held. The write itself may block because of the broker, so it doesn't count.
func (w *Watch) Forward(c *clock.Clock) {
	if w.timed != nil && w.forwarded == 0 {
		w.forwarded = c.Now()
	}
}

// Answer notes when the answer to a request was read.
func (w *Watch) Answer(c *clock.Clock, to *step.Request) {
	if to.Timed {
		w.answered = c.Now()
	}
}

// Gathered records that the answer to p waits to be written to the client; the session's
// mu and the outbox's lock are held.
func (w *Watch) Gathered(p *step.Request) {
	if w.timed != p {
		return
	}
	w.timed = nil
	if w.forwarded != 0 && w.answered != 0 && w.answerRead == 0 {
		w.before, w.answerRead = time.Duration(w.forwarded-w.read), w.answered
	}
	w.answered = 0
}

// Writing counts the time that was added to a request whose answer is about to be written; the
// outbox's lock is held.
func (w *Watch) Writing(c *clock.Clock, added *stats.Latencies) {
	if w.answerRead != 0 {
		added.Observe(w.before + time.Duration(c.Now()-w.answerRead))
		w.answerRead = 0
	}
}
