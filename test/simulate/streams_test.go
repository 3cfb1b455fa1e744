package simulate

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	traceFlag  = flag.Bool("traces", false, "TestStreams, TestStreamPlans and TestKafkaAlone print the trace of each run")
	shrinkFlag = flag.Bool("shrink", false, "TestStreams reduces each plan that fails")
)

func skipIfShort(t *testing.T) {
	if isShort() {
		t.Skip("it doesn't run Oncegate, and is slow with the race detector")
	}
}

// skipIfLong leaves plans with several streams to the long form.
func skipIfLong(t *testing.T, p plan) {
	if isShort() && len(p.streams) > 1 {
		t.Skip("it takes a minute with the race detector")
	}
}

// eachStreamPlan calls test for the plans of a kind: that of -seed, or a tenth of the seeds.
func eachStreamPlan(kind streamKind, test func(plan)) {
	if *seedFlag != 0 {
		test(kind.draw(*seedFlag))
		return
	}
	for i := range uint64(max(1, seeds()/10)) {
		test(kind.draw(*firstFlag + i))
	}
}

// check judges a plan, and fails if it breaks an invariant.
func check(t *testing.T, p plan, o options) *world {
	t.Helper()
	o.loud = *traceFlag
	w := judge(t, p, o)
	if o.loud {
		t.Logf("%v\n%s", p, strings.Join(w.trace, "\n"))
	}
	if len(w.found) > 0 {
		t.Errorf("%v%s", p, w.report())
	}
	return w
}

// missesGoals reports whether Oncegate is known to be slower than the twin's bounds allow in some plans like p. They all
// have a rule. All else is checked for them, too.
//
//   - A client that logs in itself gets the errors of an election, and a retry with ids costs two round trips more.
//   - With a shared store, an idempotent producer's batches are not joined if records without an id are equal.
func missesGoals(p plan) bool {
	equalTombstones := func(s streamPlan) bool { return s.idempotent && s.tombstones > 0 && !s.tombstoneIDs && s.keys > 0 }
	return p.onlyElections() && p.setting.logins && p.ids.place != nowhere || p.ids.place == inStore && slices.ContainsFunc(p.streams, equalTombstones)
}

// In each plan with streams, the invariants of the package comment must hold.
func TestStreams(t *testing.T) {
	for _, kind := range streamKinds {
		t.Run(kind.name, func(t *testing.T) {
			runs, broken := 0, make(map[string][]uint64)
			eachStreamPlan(kind, func(p plan) {
				runs++
				o := options{mayBeSlow: missesGoals(p)}
				w := check(t, p, o)
				for _, invariant := range w.invariants() {
					broken[invariant] = append(broken[invariant], p.seed)
				}
				if *shrinkFlag && len(w.found) > 0 {
					small := shrink(p, func(q plan) bool { return judge(t, q, o).broke(w.invariants()[0]) })
					t.Logf("The smallest plan that still fails:\n%v%s", small, judge(t, small, o).report())
				}
			})
			t.Logf("%d seeds", runs)
			if len(broken) > 0 {
				repeat := fmt.Sprintf("go test ./test/simulate -count=1 -v -run 'TestStreams/%s' -traces -seed N", kind.name)
				t.Logf("The seeds that fail: %v\nTo repeat one:\n\n  %s", broken, repeat)
			}
		})
	}
}

// The referee acquits Kafka alone in the same plans. And the plans are hard enough: faults cause
// duplicates there, and a producer has 200 requests in flight.
func TestKafkaAlone(t *testing.T) {
	skipIfShort(t)
	for _, kind := range streamKinds {
		t.Run(kind.name, func(t *testing.T) {
			var runs, faults, duplicates, overtaken, deepest int
			eachStreamPlan(kind, func(p plan) {
				w := check(t, p, options{direct: true})
				runs++
				faults += len(w.struck)
				duplicates += w.sum.duplicates
				overtaken += w.book.overtaken
				for _, s := range w.streams {
					deepest = max(deepest, s.deepest)
				}
			})
			t.Logf("%d seeds, %d faults, %d duplicates, %d messages overtaken, up to %d requests in flight", runs, faults, duplicates, overtaken, deepest)
			if p := kind.draw(1); runs >= 30 && len(p.faults) > 0 && duplicates == 0 && p.change.at == 0 {
				t.Error("the faults caused no duplicates, so the plans show nothing")
			}
		})
	}
	t.Run("named", func(t *testing.T) {
		deepest := 0
		for _, r := range namedStreams() {
			deepest = max(deepest, check(t, r.plan, options{direct: true}).streams[0].deepest)
		}
		if deepest < 200 {
			t.Errorf("no producer had more than %d requests in flight", deepest)
		}
	})
}

// Two runs of the same plan with streams have the same trace.
func TestSameStreamTraces(t *testing.T) {
	skipIfShuffled(t)
	for _, kind := range streamKinds {
		t.Run(kind.name, func(t *testing.T) {
			for seed := range uint64(max(1, seeds()/100)) {
				steadyDigest(t, kind.draw(*firstFlag+seed))
			}
		})
	}
}

// namedStreams returns small plans for what users have seen with real clients and brokers.
func namedStreams() []regression {
	const ms = time.Millisecond
	// with adds a stream that goes on for two seconds after the warm-up and each election.
	with := func(p plan, c streamPlan, elections int) plan {
		for i := range elections {
			p.faults = append(p.faults, fault{moment: appended, from: p.warmUp() + time.Duration(i)*faultGap, action: elect})
		}
		c.lasts = p.warmUp() + time.Duration(max(1, elections))*faultGap
		p.streams = []streamPlan{c}
		return p
	}
	plain := librdkafka
	plain.rate = 200
	rows, someTombstones, someLZ4, acks0, updates, cold, single := plain, plain, plain, plain, plain, java, kafkajs
	rows.tombstones, someTombstones.tombstones, someLZ4.compressed = 100, 20, 70
	acks0.noAcks, acks0.compressed, acks0.rate, acks0.padding = true, 100, 80, 5000
	updates.keys, cold.cold, single.rate = 5, true, 1000
	updates.rate = 50
	large := librdkafka
	large.rate, large.padding = 150, 60_000
	lostAnswers := with(streamsOver(inStore, 1, setting{kafka: 2 * ms, store: ms, logins: true}), rows, 0)
	for i := range 4 {
		lostAnswers.faults = append(lostAnswers.faults, fault{moment: answered, from: lostAnswers.warmUp() + time.Duration(i)*500*ms, action: resetUpstream})
	}
	far := setting{kafka: 70 * ms, listsRights: true}
	farWithStore := setting{kafka: 70 * ms, store: 5 * ms, listsRights: true}
	busyJava, busySarama := java, sarama
	busyJava.rate, busySarama.rate, busySarama.keys = 1000, 1000, 200
	fullJava := java
	fullJava.rate, fullJava.padding, fullJava.batchSize, fullJava.sending = 500, 1000, 16<<10, 3*ms
	bulk := librdkafka
	bulk.rate, bulk.padding = 200, 10_000
	fullPlainJava := fullJava
	fullPlainJava.idempotent = false
	writeOnly := setting{kafka: 200 * ms, logins: true, listsRights: true, writeOnly: true}
	farStore := setting{kafka: 2 * ms, store: 20 * ms}
	return []regression{
		{"rows outlive an election", with(streamsOver(inStore, 1, setting{kafka: 2 * ms, store: ms}), rows, 3)},
		{"rows outlive lost answers with a login", lostAnswers},
		{"librdkafka far away", with(streamsOver(nowhere, 1, setting{kafka: 70 * ms}), plain, 0)},
		{"kafkajs with two hundred in flight", with(streamsOver(nowhere, 1, setting{kafka: 200 * ms}), single, 0)},
		{"batches that are too large to be joined", with(streamsOver(nowhere, 1, setting{kafka: 70 * ms}), large, 0)},
		{"two megabytes a second far away", with(streamsOver(nowhere, 1, setting{kafka: 200 * ms}), bulk, 0)},
		{"five full batches in flight", with(streamsOver(inMemory, 1, far), fullJava, 0)},
		{"five full batches in flight without idempotence", with(streamsOver(inMemory, 1, far), fullPlainJava, 0)},
		{"a far store and tombstones", with(streamsOver(inStore, 1, farStore), someTombstones, 0)},
		{"five in flight with tombstones and values without an id", drawSteady(211)},
		{"a backlog comes after batches that could not be joined", drawSteady(261)},
		{"the same with acks=0", drawSteady(267)},
		{"five in flight and a far store", drawSteady(218)},
		{"a far store and lz4", with(streamsOver(inStore, 1, farStore), someLZ4, 0)},
		{"large messages with lz4 and no acks", with(streamsOver(inMemory, 1, setting{kafka: 20 * ms}), acks0, 0)},
		{"a login without READ far away", with(streamsOver(inMemory, 1, writeOnly), updates, 0)},
		{"a thousand cold partitions", with(streamsOver(inMemory, 1000, setting{kafka: 5 * ms}), cold, 0)},
		{"an error for repeats that are stored again under their producer's id", drawReplay(92)},
		{"a newer value is lost together with a retry", drawFaults(102)},
		{"the cleaner removes records from a slot in doubt", drawFaults(180)},
		{"a failed value is retried over another connection", drawElections(105)},
		{"a client disconnects after a retry and newer batches", drawHintFaults(189)},
		{"a kill when only some parts of a joined batch are answered", drawHintFaults(34)},
		{"a kill when earlier batches have got their errors", drawHintFaults(296)},
		{"a retry after a kill, with a store and without READ", drawHidden(66)},
		{"a retry after a kill, from a compacted slot in a store", drawHidden(3)},
		{"a retry after a kill, from a compacted slot in the journal", drawHidden(53)},
		{"a user without READ writes nothing that it would have to read back", drawHidden(184)},
		{"a value after a tombstone is claimed, and the store's answer is lost", drawFaults(78)},
		{"a login at the next leader, just before another election", drawElections(213)},
		{"all leaders move while a client with a login retries", drawHints(294)},
		{"nine partitions move, and each has its own requests", drawHints(215)},
		{"a request comes just after the error that names the next leader", drawHints(210)},
		{"three elections far away", with(streamsOver(nowhere, 1, setting{kafka: 200 * ms}), updates, 3)},
		{"an election with ids, and five requests in flight", drawElections(87)},
		{"an election of many partitions with ids in memory", with(streamsOver(inMemory, 60, far), busySarama, 1)},
		{"an election of many partitions with ids in a store", with(streamsOver(inStore, 60, farWithStore), busySarama, 1)},
		{"an election of many partitions with reused producer ids", with(streamsOver(inMemory, 60, far), busyJava, 1)},
		{"an election of many partitions with Java and a store", with(streamsOver(inStore, 60, farWithStore), busyJava, 1)},
		{"an election of many partitions with librdkafka", with(streamsOver(inMemory, 60, far), plain, 1)},
		{"an election of many partitions without a rule", with(streamsOver(nowhere, 60, far), busySarama, 1)},
	}
}

func TestStreamPlans(t *testing.T) {
	for _, r := range namedStreams() {
		t.Run(r.name, func(t *testing.T) {
			skipIfLong(t, r.plan)
			w := check(t, r.plan, options{})
			if !t.Failed() && len(w.struck) != len(r.plan.faults) {
				t.Errorf("only %d of %d faults struck", len(w.struck), len(r.plan.faults))
			}
		})
	}
}

// A second election comes during the recovery from the first, and the cleaner removes records from slots in doubt.
func TestCompactionDuringARecovery(t *testing.T) {
	p := drawElections(25)
	skipIfLong(t, p)
	check(t, p, options{mayBeSlow: true})
}

// A retry with ids finds its slot compacted. Its offsets are known all the same, so no value is stored again after a tombstone.
func TestCompactedSlotKeepsItsOffsets(t *testing.T) {
	p := drawElections(62)
	check(t, p, options{mayBeSlow: missesGoals(p)})
}

// Oncegate is killed while a batch is on its way for seconds. The user lacks READ, so the retry is stored again. The
// first attempt must not land after the newer values.
func TestDelayedAttemptIsFenced(t *testing.T) {
	for seed := range uint64(4) { // a kill drops half of the requests on their way
		s := setting{kafka: 20 * time.Millisecond, store: time.Millisecond, logins: seed%2 == 0, listsRights: true, writeOnly: true}
		p := streamsOver(inStore, 2, s)
		c := java
		c.rate, c.keys, c.lasts = 50, 2, p.warmUp()+4*time.Second
		p.seed, p.streams = seed, []streamPlan{c}
		p.faults = []fault{
			{moment: forwarded, from: p.warmUp(), action: slow, time: 3 * time.Second},
			{moment: appended, from: p.warmUp() + 50*time.Millisecond, action: killProxy, time: 200 * time.Millisecond},
		}
		if w := check(t, p, options{}); len(w.struck) != len(p.faults) {
			t.Errorf("seed %d: only %d faults struck", seed, len(w.struck))
		}
	}
}

// After a kill, compaction has removed a tombstone, so its retry is written again. The retry of the value after it has no id
// either. It is stored already, and must follow once more.
func TestRetriedValueFollowsItsTombstone(t *testing.T) {
	check(t, drawHidden(161), options{})
}

// After an election, a joined batch needs several turns, and is halved because of a value without an id. A tombstone before
// that value must not be written first, since each of the next jobs would write it again.
func TestJobIsHalvedBeforeItWritesATombstone(t *testing.T) {
	if isShort() {
		t.Skip("it is slow with the race detector")
	}
	check(t, drawElections(227), options{mayBeSlow: true})
}

// Oncegate is killed while a slot with ids holds a value without one. Its retry must not be stored again, behind a newer value.
func TestValueBesideIDsOutlivesAKill(t *testing.T) {
	p := drawFaults(186)
	p.streams, p.faults = p.streams[:1], p.faults[1:2]
	p.streams[0].compressed = 0
	if w := check(t, p, options{}); len(w.struck) != 1 || w.sum.duplicates > 0 {
		t.Errorf("%d faults have caused %d duplicates", len(w.struck), w.sum.duplicates)
	}
}

// After a kill, a tombstone is stored again, and its first copy pays for the equal one after it. The referee must not
// take that copy from an earlier tombstone.
func TestEqualTombstonesShareTheirCopies(t *testing.T) {
	check(t, drawHidden(95), options{})
}
