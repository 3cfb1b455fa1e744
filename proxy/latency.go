package proxy

import (
	"time"
)

// Every timedEach-th Produce request of a session is timed. Reading the clock for each one
// would cost more than all other counters together.
const timedEach = 4

// stopwatch measures the time that Oncegate adds to a Produce request, one request at a time.
// The time runs from reading the request to handing it to the upstream connection. It runs
// again from reading the broker's answer to handing it to the client's connection. The time in
// between is the broker's. All times are on the proxy's clock.
type stopwatch struct {
	seen int   // number of Produce requests; used by the request goroutine
	came int64 // when the current request was read; 0 if it is not timed

	// Guarded by the session's mu.
	timed     *pending // the request that is being timed, or nil
	read      int64    // when it was read
	forwarded int64    // when it was handed to the upstream; 0 if it wasn't yet

	answered int64 // when its answer was read; used by the answer goroutine

	// Guarded by the session's out.mu.
	before     time.Duration // the time added on the way to the broker
	answerRead int64         // when the answer was read that is still to be written; 0 if there is none
}

// arrive notes when a Produce request came, if it is one that is timed.
func (w *stopwatch) arrive(p *Proxy) {
	w.came = 0
	if w.seen++; w.seen%timedEach == 1 {
		w.came = p.now()
	}
}

// queued starts timing p; the session's mu is held.
func (w *stopwatch) queued(p *pending) {
	if w.came != 0 && w.timed == nil {
		w.timed, w.read, w.forwarded = p, w.came, 0
		p.timed = true
	}
}

// forward records that the queued requests are about to be written upstream; the session's mu
// is held. The write itself may block because of the broker, so it doesn't count.
func (w *stopwatch) forward(p *Proxy) {
	if w.timed != nil && w.forwarded == 0 {
		w.forwarded = p.now()
	}
}

// answer notes when the answer to a request was read.
func (w *stopwatch) answer(p *Proxy, to *pending) {
	if to.timed {
		w.answered = p.now()
	}
}

// gathered records that the answer to p waits to be written to the client; the session's
// out.mu and mu are held.
func (w *stopwatch) gathered(p *pending) {
	if w.timed != p {
		return
	}
	w.timed = nil
	if w.forwarded != 0 && w.answered != 0 && w.answerRead == 0 {
		w.before, w.answerRead = time.Duration(w.forwarded-w.read), w.answered
	}
	w.answered = 0
}

// writing counts the time that was added to a request whose answer is about to be written; the
// session's out.mu is held.
func (w *stopwatch) writing(p *Proxy) {
	if w.answerRead != 0 {
		p.stats.Added.Observe(w.before + time.Duration(p.now()-w.answerRead))
		w.answerRead = 0
	}
}
