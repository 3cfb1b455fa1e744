// Package lockstep lets several tasks share their round trips. Each task is plain sequential code. It yields before
// it waits for a response, so that the other tasks can send their requests, too.
//
// Tasks are coroutines: only one runs at a time, and always in the same order. So they need no locks among
// themselves. A task must not hold a lock while it yields.
package lockstep

import "iter"

// maxWaiting is how many tasks may have begun and not ended. It limits the memory for their responses.
const maxWaiting = 128

// Tasks runs tasks. It is for one goroutine. The zero value is ready for use.
type Tasks struct {
	yield func(queue) bool // suspends the running task; nil if no other task can run
}

// queue says when a task that yields is resumed.
type queue uint8

const (
	inTurn queue = iota
	afterAll
)

// Run calls task with each number below n, and returns when all calls have ended. The next call begins when the
// one before it ends or yields. A task must not call Run.
func (t *Tasks) Run(n int, task func(i int)) {
	if n == 1 {
		task(0)
		return
	}
	defer func() { t.yield = nil }()
	begun := 0
	work := func(yield func(queue) bool) { // tasks that never yield share one coroutine
		t.yield = yield
		for begun < n {
			begun++
			task(begun - 1)
		}
	}
	var waiting [2][]func() (queue, bool)
	for {
		var resume func() (queue, bool)
		switch {
		case begun < n && len(waiting[inTurn])+len(waiting[afterAll]) < maxWaiting:
			resume, _ = iter.Pull(work) // it runs to its end, so it need not be stopped
		case len(waiting[inTurn]) > 0:
			resume, waiting[inTurn] = waiting[inTurn][0], waiting[inTurn][1:]
		case len(waiting[afterAll]) > 0:
			resume, waiting[afterAll] = waiting[afterAll][0], waiting[afterAll][1:]
		default:
			return
		}
		q, hasYielded := resume()
		if hasYielded {
			waiting[q] = append(waiting[q], resume)
		}
	}
}

// Yield lets each other task go on until it yields or ends. Outside Run, it does nothing.
func (t *Tasks) Yield() { t.suspend(inTurn) }

// YieldToAll returns when no other task waits in Yield. Call it before waiting for somebody who may in turn
// wait for one of those tasks.
func (t *Tasks) YieldToAll() { t.suspend(afterAll) }

func (t *Tasks) suspend(q queue) {
	if yield := t.yield; yield != nil {
		yield(q)
		t.yield = yield
	}
}
