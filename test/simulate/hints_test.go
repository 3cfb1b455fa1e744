package simulate

import (
	"math/rand/v2"
	"testing"
	"time"
)

// drawHints returns a plan in which librdkafka has a backlog when some leaders move, and the errors name the next ones.
func drawHints(seed uint64) plan {
	r := rand.New(rand.NewPCG(seed, 21))
	place := pick(r, nowhere, inMemory, inStore)
	s := setting{kafka: pick[time.Duration](r, 70, 120, 200) * time.Millisecond, logins: r.IntN(4) == 0, listsRights: true, namesLeaders: true}
	if place == inStore {
		s.store = pick(r, time.Millisecond, 5*time.Millisecond)
	}
	p := streamsOver(place, pick(r, 6, 9), s)
	p.seed, p.journal = seed, r.IntN(2) == 0
	c := librdkafka
	c.rate, c.keys, c.lasts = pick(r, 200, 400, 800), 4, p.warmUp()+time.Second
	p.streams = []streamPlan{c}
	from := p.warmUp() + time.Duration(r.IntN(200))*time.Millisecond
	p.faults = []fault{{moment: pick(r, taken, appended), from: from, action: elect, only: pick(r, 1, 1, 2, 3, 0)}}
	return p
}

// drawHintFaults adds a fault to a plan of drawHints. It strikes while errors are held back, or during their retries.
// The client may then have the successes for only some parts of a joined batch.
func drawHintFaults(seed uint64) plan {
	r := rand.New(rand.NewPCG(seed, 22))
	p := drawHints(seed)
	p.journal = true
	p.faults = append(p.faults, fault{
		moment: pick(r, appended, answering),
		from:   p.faults[0].from + p.setting.kafka + time.Duration(r.Int64N(int64(p.setting.kafka))),
		action: pick(r, killProxy, killProxy, drainProxy, closeClient, resetClient, resetUpstream),
		time:   200 * time.Millisecond,
	})
	return p
}

// Leaders move, and the errors name the next ones. With a rule, the order is no worse than with Kafka alone only if one
// busy partition moves.
func TestStreamOrderAfterALeaderHint(t *testing.T) {
	eachStreamPlan(streamKind{draw: drawHints}, func(p plan) {
		if missesGoals(p) {
			p.faults[0].only, p.streams[0].rate = 1, 800
		}
		check(t, p, options{mayBeSlow: missesGoals(p)})
	})
}

// A client that logs in itself gets a former leader's errors as early as with Kafka alone. Its retries cost round trips, so
// it waits longer, but on average by less than a half.
func TestOwnLoginWaitsLittleLongerInAnElection(t *testing.T) {
	skipIfShort(t)
	const runs = 12
	var ratios []float64
	sum := 0.0
	for seed := uint64(1); len(ratios) < runs; seed++ {
		if p := drawHints(seed); p.setting.logins && p.ids.place == nowhere {
			w := check(t, p, options{})
			ratio := w.longestWait(0).Seconds() / w.twin(t, p, options{direct: true}).longestWait(0).Seconds()
			ratios, sum = append(ratios, ratio), sum+ratio
		}
	}
	if sum/runs > 1.5 {
		t.Errorf("the longest wait is %.2f times that with Kafka alone: %.2f", sum/runs, ratios)
	}
}

// A former leader has stored a joined batch, and its parts are retried one by one. After an election, the batch is
// sent again, and needs no search. Otherwise the search must not read what
// was written long before, since each MiB takes a round trip. After a kill, only the batch's timestamps say where it is.
func TestSearchSkipsABusyPartitionsPast(t *testing.T) {
	for name, action := range map[string]action{"an election": elect, "a kill": killProxy} {
		t.Run(name, func(t *testing.T) {
			if isShort() {
				t.Skip("it is slow with the race detector")
			}
			p := streamsOver(nowhere, 1, setting{kafka: 70 * time.Millisecond, logins: true, listsRights: true, namesLeaders: true})
			stream := librdkafka
			stream.rate, stream.padding, stream.batchSize, stream.lasts = 200, 5000, 64<<10, 21*time.Second
			p.journal, p.streams = true, []streamPlan{stream}
			p.faults = []fault{{moment: appended, from: 20 * time.Second, action: action}}
			w := simulate(t, p, options{loud: true})
			if len(w.found) > 0 {
				t.Fatalf("%v%s", p, w.report())
			}
			reads := w.fetches
			if (reads > 0) != (action == killProxy) || reads > 3 { // a new process reads the oldest place, the likely one, and the log append time
				t.Errorf("the log was read %d times", reads)
			}
		})
	}
}

// With a shared store, the parts of a joined batch are retried one after the other.
func TestJoinedSlotIsReadOnce(t *testing.T) {
	p := drawHints(6)
	p.faults = []fault{{moment: appended, from: p.faults[0].from, action: failAfter, code: codeNotEnoughAfter}}
	w := simulate(t, p, options{})
	if len(w.found) > 0 || w.fetches != 1 {
		t.Errorf("the log was read %d times\n%v%s", w.fetches, p, w.report())
	}
}

// kafkajs sends newer values while it waits to retry. A batch that the former leader has refused must not be stored
// ahead of them, since its retry would then be a duplicate.
func TestRefusedBatchIsNotStoredUnasked(t *testing.T) {
	p := streamsOver(nowhere, 1, setting{kafka: 70 * time.Millisecond, logins: true, listsRights: true, writeOnly: true})
	c := kafkajs
	c.rate, c.keys, c.lasts, c.sendsPast = 50, 2, p.warmUp()+2*time.Second, 600*time.Millisecond
	p.streams, p.faults = []streamPlan{c}, []fault{{moment: taken, from: p.warmUp(), action: elect}}
	if w := check(t, p, options{}); w.book.overtaken == 0 {
		t.Error("no retry came after a newer value, so the plan shows nothing")
	}
}
