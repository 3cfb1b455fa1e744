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
		w.compareRetries(twin)
		if !o.mayBeSlow {
			w.compareElections(twin)
		}
	}
	return w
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

// compareElections checks a run in which leaders move. The longest wait is at most twice that with Kafka
// alone, plus two round trips to the store.
func (w *world) compareElections(twin *world) {
	for i, s := range w.streams {
		longest, alone := slices.Max(s.waits(w.plan.warmUp())), slices.Max(twin.streams[i].waits(w.plan.warmUp()))
		w.checkWait(s, "the longest wait", longest, alone, 2*alone+2*w.plan.setting.store)
	}
}

// compareRetries checks that the retries of clients cause no more duplicates and disorder than with Kafka alone.
// Under a rule, duplicates are not compared: a client that logs in itself and sends tombstones can have more of them.
func (w *world) compareRetries(twin *world) {
	if w.plan.keys.place == noKeys && w.sum.duplicates > twin.sum.duplicates {
		w.violate("doubled: retries have caused %d duplicates; with Kafka alone, %d", w.sum.duplicates, twin.sum.duplicates)
	}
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
	noRule.keys, quarter.partitions = keysPlan{}, (w.plan.partitions+3)/4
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
