package simulate

import (
	"slices"
	"testing"
	"time"
)

// judge runs a plan with streams, and compares the run with a twin if the plan allows that. After other
// faults than elections, two runs differ too much by chance.
func judge(t *testing.T, p plan, o options) *world {
	w := simulate(t, p, o)
	if !w.clientsDone() || w.broke("lost") {
		return w
	}
	switch {
	case o.mayBeSlow && !p.onlyElections(), p.change.at > 0:
	case p.streams[0].cold:
		w.compareCold(t, o)
	case o.direct && o.flaw == noFlaw: // it would be its own twin
	case p.setting.emulated: // each partition has one request in flight, so there is no bound
	case len(p.faults) == 0:
		w.compareSteady(w.twin(t, p, options{direct: true}))
	case p.onlyElections():
		twin := w.twin(t, p, options{direct: true})
		w.compareDuplicates(twin)
		before := len(w.found)
		w.compareElections(twin, o)
		if len(w.found) > before && p.setting.logins && p.ids.place == nowhere && !recurs(t, p, o) {
			w.tracef("that was chance: it does not recur")
			w.found = w.found[:before]
		}
	}
	return w
}

// recurs reports whether a plan fares worse than its twin with at least three of eight other seeds. For the order, it must
// also have over twice as many overtaken messages in all.
//
// A client that logs in itself gets an election's errors. Whether it then reorders its messages depends on the pauses between
// these errors. Kafka alone has such pauses too, but not in the same runs.
func recurs(t *testing.T, p plan, o options) bool {
	o.loud = false
	var worse, slow, overtaken, overtakenAlone int
	for range 8 {
		p.seed += 1 << 32
		w := simulate(t, p, o)
		if len(w.found) > 0 || !w.clientsDone() {
			return true
		}
		twin := w.twin(t, p, options{direct: true})
		w.compareElections(twin, o)
		if len(w.found) > 0 {
			worse++
		}
		if w.broke("slow") {
			slow++
		}
		overtaken += w.book.overtaken
		overtakenAlone += twin.book.overtaken
	}
	return slow >= 3 || worse >= 3 && overtaken > 2*overtakenAlone
}

// twin runs a plan for a comparison with w. It must have ended, or its figures would mean nothing.
func (w *world) twin(t *testing.T, p plan, o options) *world {
	twin := simulate(t, p, o)
	if len(twin.found) > 0 {
		w.violate("twin: %s", twin.found[0])
	}
	return twin
}

// percentile returns an element of a sorted list.
func percentile(waits []time.Duration, percent int) time.Duration {
	return waits[(len(waits)-1)*percent/100]
}

// compareSteady checks the waiting time without faults. The 99th percentile is at most that of Kafka
// alone plus two round trips to Kafka and two to the store, plus a fifth. The warm-up doesn't count: it
// is far more than a hundredth of so short a run.
func (w *world) compareSteady(twin *world) {
	kafka := w.plan.setting.kafka + brokering + time.Duration(w.plan.partitions)*appending
	for i, s := range w.streams {
		waits, alone := s.waits(w.plan.warmUp()), twin.streams[i].waits(w.plan.warmUp())
		bound := (percentile(alone, 99) + 2*kafka + 2*w.plan.setting.store) * 6 / 5
		w.checkWait(s, "the 99th percentile", percentile(waits, 99), percentile(alone, 99), bound)
	}
}

// compareElections checks the order in a run in which leaders move. And the longest wait is at most twice that with Kafka
// alone, plus two round trips to the store. A batch with a mark must first be searched for, which takes three to Kafka.
func (w *world) compareElections(twin *world, o options) {
	w.compareOrder(twin)
	if o.mayBeSlow {
		return
	}
	extra := 2 * w.plan.setting.store
	if p := &w.plan; p.setting.compacted && p.ids.place == nowhere && !p.setting.logins {
		extra += 3 * p.setting.kafka
	}
	for i, s := range w.streams {
		longest, alone := w.longestWait(i), twin.longestWait(i)
		w.checkWait(s, "the longest wait", longest, alone, 2*alone+extra)
	}
}

// longestWait returns the longest wait of a stream after the warm-up.
func (w *world) longestWait(stream int) time.Duration {
	return slices.Max(w.streams[stream].waits(w.plan.warmUp()))
}

// compareDuplicates checks that the retries of clients cause no more duplicates than with Kafka alone.
// Under a rule, they are not compared: a client that logs in itself and sends tombstones can have more of them.
func (w *world) compareDuplicates(twin *world) {
	if w.plan.ids.place == nowhere && w.sum.duplicates > twin.sum.duplicates {
		w.violate("doubled: retries have caused %d duplicates; with Kafka alone, %d", w.sum.duplicates, twin.sum.duplicates)
	}
}

// compareOrder checks that the retries of clients cause no more disorder than with Kafka alone.
func (w *world) compareOrder(twin *world) {
	if w.book.overtaken > twin.book.overtaken {
		w.violate("overtaken: retries have put %d messages behind a newer one with their key; with Kafka alone, %d", w.book.overtaken, twin.book.overtaken)
	}
	if w.book.oldValues > twin.book.oldValues {
		w.violate("old: retries have left %d keys with a wrong last value; with Kafka alone, %d", w.book.oldValues, twin.book.oldValues)
	}
}

// compareCold checks the first messages for many partitions. They wait at most twice as long as without
// a rule. And the brokers' answers grow linearly: a quarter of the partitions needs at least a sixth
// of the bytes. If they grew with the square, it would be a sixteenth.
func (w *world) compareCold(t *testing.T, o options) {
	noRule, quarter := w.plan, w.plan
	noRule.ids, quarter.partitions = idsPlan{}, (w.plan.partitions+3)/4
	longest := slices.Max(w.streams[0].waits(0))
	plain := slices.Max(w.twin(t, noRule, options{direct: o.direct}).streams[0].waits(0))
	w.checkWait(w.streams[0], "the longest wait", longest, plain, 2*plain)
	o.loud = false
	few := w.twin(t, quarter, o).book.questions
	w.tracef("the brokers' answers have %d bytes, and %d for a quarter of the partitions", w.book.questions, few)
	if w.book.questions > 6*few {
		w.violate("bytes: the brokers' answers to questions have %d bytes for %d partitions, and %d for %d", w.book.questions, w.plan.partitions, few, quarter.partitions)
	}
}

func (w *world) checkWait(s *stream, what string, wait, twin, bound time.Duration) {
	const format = "%s: %s is %v; the twin has %v, which allows %v"
	round := func(d time.Duration) time.Duration { return d.Round(100 * time.Microsecond) }
	if wait > bound {
		w.violate("slow: "+format, s.name, what, round(wait), round(twin), round(bound))
	} else {
		w.tracef(format, s.name, what, round(wait), round(twin), round(bound))
	}
}
