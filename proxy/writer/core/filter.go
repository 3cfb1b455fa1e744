package core

import "slices"

// Under a rule, a filter says which records are written, and into which slots. It decides on parts only when they leave the
// queue, and nothing else is in flight then. So the window is one. It can't be larger: whoever meets a pending id may fill
// its slot, with any number of records. So the next slot's sequence number is not known until this one is settled.
//
//	BeginFilter ─► Put, for each slot ─► EndFilter
//
// The parts stay in the queue meanwhile, so they keep their order if the filter gives them back.

// BeginFilter returns the oldest parts for the filter, as many as fit into one batch. It is for Need Filter. If it returns
// none, only time has to pass. The slice is valid until the next change.
func (w *Writer[T, R]) BeginFilter(now int64) (parts []Part[T], notBefore int64) {
	waiting := w.Waiting()
	n, isFull := w.joinable(waiting)
	if !isFull && n < MaxInFlight && now < w.lingersUntil {
		return nil, w.lingersUntil
	}
	w.inFilter, w.filterBeganAt = n, now
	return waiting[:n], 0
}

// Put queues a batch of the filter ahead of all parts. The filter's last batch must have its answer.
func (w *Writer[T, R]) Put(p Part[T]) {
	p.Origin = Claimed
	w.parts.pushFront(p)
}

// EndFilter ends what BeginFilter has begun. The filter's last batch must have its answer.
//
// outcomeOf tells what has become of each part, and may make it smaller. An Unstamped part is written like one without a
// rule. An Undecided one goes to the filter again. The first limit of those are then joined with no others, unless limit is 0.
func (w *Writer[T, R]) EndFilter(outcomeOf func(*Part[T]) Outcome, limit int, now int64) {
	all := w.parts.all()
	filtered, kept := all[:w.inFilter], 0
	w.linger(filtered, len(all), now)
	for i := range filtered {
		p := &filtered[i]
		switch o := outcomeOf(p); o {
		case Unstamped:
			p.Origin = Fresh
		case Undecided:
			if kept < limit {
				p.MaxParts = limit
			}
		default:
			w.failing = w.failing && o != Stored
			w.answers = append(w.answers, Answer[T, R]{Part: p.Part, Outcome: o, Filtered: true})
			continue
		}
		filtered[kept] = *p
		kept++
	}
	// The parts that stay move to the end of the filtered ones. The queue can then drop the others from its front.
	copy(filtered[len(filtered)-kept:], filtered[:kept])
	w.parts.drop(len(filtered) - kept)
	w.inFilter = 0
}

// A client may be at its limit of requests in flight, and send the next as soon as it has a response. If these miss the
// next batch, two groups of parts alternate, and each takes two round trips. So the writer lingers for them.
const (
	minLingerTrip = 4 * millisecond
	shortLinger   = 2 * millisecond
	longLinger    = 50 * millisecond
	fullPartBytes = 12 << 10 // a client with such batches probably has a backlog
)

// linger sets how long the next parts may wait for more. count is how many parts the writer has, with the filter's.
func (w *Writer[T, R]) linger(filtered []Part[T], count int, now int64) {
	switch took := now - w.filterBeganAt; {
	case count < 2 || took <= minLingerTrip:
		w.lingersUntil = 0
	case slices.ContainsFunc(filtered, func(p Part[T]) bool { return p.Bytes > fullPartBytes }):
		w.lingersUntil = now + min(took/4, w.roundTrip/4, longLinger)
	default:
		w.lingersUntil = now + shortLingerAfter(took)
	}
}

// shortLingerAfter returns how long to linger for small parts, after the filter has taken so long.
func shortLingerAfter(took int64) int64 { return min(took/16, shortLinger) }
