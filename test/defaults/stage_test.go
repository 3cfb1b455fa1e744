package defaults

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

// pair is a library behind an Oncegate of its own, and its twin.
type pair struct {
	library
	gate          *gate.Gate
	through, twin *side
	stuck         atomic.Bool // it has failed, and takes no further part
}

func (p *pair) sides() []*side { return []*side{p.through, p.twin} }

// stage is a cluster on which all pairs produce all the time. That time is cut into phases, and
// each message belongs to the phase in which its producer got it.
type stage struct {
	cluster     *kafka.Growing
	partitions  int // of each topic
	away        time.Duration
	distance    kafka.Distance
	raisesAcks0 bool
	pairs       []*pair

	mu    sync.Mutex // held while messages are handed out, so that twins get the same ones
	phase int
}

const (
	firstBroker = 1001
	brokerPorts = 49 // as many as kafka.FreePorts gives

	// longest is how long anything may take that doesn't depend on Oncegate.
	longest = 5 * time.Minute
	// grace is how much longer than its twin a program behind Oncegate may need. A consumer that
	// has lost its group may have to wait for a session timeout of 45 s. kafka-go may wait for two
	// of 30 s: for its old member, and for one whose JoinGroup a further restart has cut off.
	grace = 90 * time.Second
)

// setting describes a stage.
type setting struct {
	libraries   []library
	brokers     int
	away        time.Duration // a round trip to Kafka, for Oncegates and twins
	raisesAcks0 bool          // RAISE_ACKS=always
	rule        []string      // further settings, with which Oncegate skips equal messages
	// replicas says where a side's partitions are.
	replicas func(all []*kafka.Broker, twin bool) [][]int32
}

// startStage returns when all producers work.
func startStage(t *testing.T, s setting) *stage {
	libraries, replicas := s.libraries, s.replicas
	st := &stage{away: s.away, raisesAcks0: s.raisesAcks0, cluster: kafka.StartGrowing(kafka.LogsFirst(t), kafka.Options{Version: kafka.V44, Brokers: s.brokers, Config: map[string]string{
		// Kafka's own defaults. With less, a busy machine causes faults that no test has asked for.
		"broker.session.timeout.ms": "9000",
		"replica.lag.time.max.ms":   "30000",
		// Leaders move only when a test says so.
		"auto.leader.rebalance.enable": "false",
	}}, firstBroker)}
	through, twin := replicas(st.cluster.Brokers(), false), replicas(st.cluster.Brokers(), true)
	st.partitions = len(through)
	bootstrap := st.moveAway(t)
	for _, l := range libraries {
		st.createTopic(t, l.Name+"-through", through)
		st.createTopic(t, l.Name+"-twin", twin)
	}
	for _, l := range libraries {
		base, err := kafka.FreePorts(brokerPorts)
		must(t, err)
		settings := []string{
			"LOG_LEVEL=info", "RAISE_ACKS=" + map[bool]string{false: "auto", true: "always"}[s.raisesAcks0],
			fmt.Sprint("BROKER_LISTEN_BASE=", base), fmt.Sprint("BROKER_LISTEN_COUNT=", brokerPorts),
		}
		g := gate.Start(kafka.LogsFirst(t), binary, bootstrap, "127.0.0.1", append(settings, s.rule...)...)
		st.pairs = append(st.pairs, &pair{library: l, gate: g})
	}
	for _, p := range st.pairs {
		p.through = startSide(t, p.Library, []string{p.gate.Bootstrap()}, p.Name+"-through")
		p.twin = startSide(t, p.Library, bootstrap, p.Name+"-twin")
		p.through.allDiffer, p.twin.allDiffer = s.rule != nil, s.rule != nil
	}
	st.readLogs(t)
	go st.feed(t)
	st.settle(t)
	return st
}

// moveAway puts the stage's distance before the brokers, and returns the bootstrap servers.
func (st *stage) moveAway(t *testing.T) []string {
	if st.away == 0 {
		return st.cluster.Bootstrap()
	}
	distance := &st.distance
	distance.Set(st.away)
	t.Cleanup(distance.Close)
	for _, b := range st.cluster.Brokers() {
		_, err := distance.Serve(b.Port(kafka.Faulty))
		must(t, err)
	}
	return st.cluster.FaultyBootstrap()
}

// playing returns the pairs that are not stuck.
func (st *stage) playing() []*pair {
	return slices.DeleteFunc(slices.Clone(st.pairs), func(p *pair) bool { return p.stuck.Load() })
}

// sides returns all sides by topic.
func (st *stage) sides() map[string]*side {
	all := make(map[string]*side)
	for _, p := range st.pairs {
		all[p.through.topic], all[p.twin.topic] = p.through, p.twin
	}
	return all
}

// readLogs reads all topics straight from Kafka until the test ends.
func (st *stage) readLogs(t *testing.T) {
	reader, err := kgo.NewClient(kgo.SeedBrokers(st.cluster.Bootstrap()...), kgo.MetadataMinAge(200*time.Millisecond), kgo.FetchMaxWait(300*time.Millisecond))
	must(t, err)
	t.Cleanup(reader.Close)
	sides := st.sides()
	for topic := range sides {
		reader.AddConsumeTopics(topic)
	}
	go func() {
		for t.Context().Err() == nil {
			reader.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { sides[r.Topic].stored(r) })
		}
	}()
}

const small = 100 // bytes in an everyday message

// feed gives each pair 20 messages a second until the test ends. It slows down for producers that
// are behind, or a slow machine would never catch up. But a twin goes on if the other is stuck.
func (st *stage) feed(t *testing.T) {
	const behind = 48 // messages without an answer
	tick := time.Tick(200 * time.Millisecond)
	for n := 0; t.Context().Err() == nil; n++ {
		for _, p := range st.playing() {
			through, _, _ := p.through.state()
			twin, _, _ := p.twin.state()
			if twin < behind && (through < behind || n%5 == 0) {
				st.hand(p, 4, small)
			}
		}
		<-tick
	}
}

// hand gives both producers of a pair the same messages.
func (st *stage) hand(p *pair, n, size int) {
	st.mu.Lock()
	defer st.mu.Unlock()
	p.through.hand(st.phase, n, size)
	p.twin.hand(st.phase, n, size)
}

func (st *stage) nextPhase() int {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.phase++
	return st.phase
}

// settle begins a phase, and returns it when all producers have recovered.
func (st *stage) settle(t *testing.T) int {
	t.Helper()
	phase := st.nextPhase()
	st.awaitSides(t, "its messages are stored", func(s *side) bool { return s.recovered(phase, st.partitions) })
	return phase
}

// awaitSides waits until something is true for all sides. A pair fails if only its twin gets there.
func (st *stage) awaitSides(t *testing.T, what string, yes func(*side) bool) {
	t.Helper()
	deadline := time.Now().Add(longest)
	for _, p := range st.playing() {
		if err := p.twin.await(deadline, yes); err != nil {
			t.Fatalf("no verdict: %s with Kafka alone: it is not true that %s: %v", p.Name, what, err)
		}
	}
	deadline = time.Now().Add(grace)
	for _, p := range st.playing() {
		if err := p.through.await(deadline, yes); err != nil {
			t.Errorf("%s is stuck behind Oncegate: only for its twin is it true that %s: %v", p.Name, what, err)
			p.stuck.Store(true)
		}
	}
}

// situation is a fault that can be repeated.
type situation struct {
	rounds       int // at least
	movesLeaders bool
	gateDown     bool
	isHidden     bool // only brokers or the way to them fail, so a producer must see nothing but a delay
	faultless    bool // nothing but the distance holds messages up
	// strike causes the fault, and returns when it is over. The pairs are those that still need a verdict.
	strike func(t *testing.T, pairs []*pair)
}

// play repeats a situation until the referee has a verdict on each pair. A pair that has passed
// can still fail in the further rounds of others.
func (st *stage) play(t *testing.T, s situation) {
	st.try(t, s, func(fault string) { t.Error(fault) })
}

// try is play, but calls convict for each fault.
func (st *stage) try(t *testing.T, s situation, convict func(fault string)) {
	rounds, failed := make(map[*pair][]round), make(map[*pair]bool)
	open := st.playing()
	if len(open) == 0 {
		t.Skip("all producers are stuck")
	}
	var faults []string
	defer func() { // behind the lines of further rounds
		for _, fault := range faults {
			convict(fault)
		}
	}()
	for n := 1; len(open) > 0; n++ {
		for p, r := range st.round(t, s, n, open) {
			rounds[p] = append(rounds[p], r)
		}
		passed := make(map[*pair]bool)
		for _, p := range st.playing() {
			if failed[p] {
				continue
			}
			ref := referee{habits: p.habits, thorough: *full, least: s.rounds, faultless: s.faultless, away: st.away}
			ref.strict = s.isHidden && (!p.noAcks || st.raisesAcks0)
			v := ref.judge(rounds[p])
			for _, fault := range v.faults {
				faults = append(faults, p.Name+": "+fault)
			}
			failed[p], passed[p] = len(v.faults) > 0, n >= s.rounds && !v.again
		}
		open = slices.DeleteFunc(open, func(p *pair) bool { return passed[p] || failed[p] || p.stuck.Load() })
	}
}

// round strikes once, and returns what that has done to each pair that is not stuck.
func (st *stage) round(t *testing.T, s situation, n int, open []*pair) map[*pair]round {
	before := make(map[*side]int32)
	for _, side := range st.sides() {
		before[side] = side.leaderships()
	}
	struck := st.nextPhase()
	s.strike(t, st.withMeasures(s, open))
	recovery := st.settle(t)
	calm := st.settle(t)
	st.settle(t) // behind these messages, none of the round is on its way

	all := make(map[*pair]round)
	for _, p := range st.playing() {
		if s.movesLeaders && slices.ContainsFunc(p.sides(), func(s *side) bool { return s.leaderships() == before[s] }) {
			t.Fatalf("no verdict: the fault has missed %s: no new leader has stored its messages", p.Name)
		}
		var r round
		if s.movesLeaders {
			r.replicaWait = st.replicaWait(struck, calm)
		}
		var sent int
		r.twin, sent = p.twin.count(struck, calm)
		r.through, _ = p.through.count(struck, calm)
		r.throughWaits, r.twinWaits = p.through.waited(struck, calm), p.twin.waited(struck, calm)
		if r.twinWaits.median < st.away && !p.noAcks {
			t.Fatalf("no verdict: the distance has missed %s: with Kafka alone it %v", p.Name, r.twinWaits)
		}
		if s.gateDown && slices.Contains(open, p) {
			r.down, _ = p.through.count(struck, recovery)
			r.through, _ = p.through.count(calm, calm)
			r.throughWaits = p.through.waited(calm, calm)
		}
		p.report(t, n, sent, r)
		all[p] = r
	}
	return all
}

// withMeasures adds the pairs with acks=all, if the waits of an open pair are measured by theirs.
func (st *stage) withMeasures(s situation, open []*pair) []*pair {
	if !*full || !s.movesLeaders || !slices.ContainsFunc(open, func(p *pair) bool { return p.leaderOnly }) {
		return open
	}
	return slices.DeleteFunc(slices.Clone(st.playing()), func(p *pair) bool { return !p.waitsForReplicas() && !slices.Contains(open, p) })
}

func (h habits) waitsForReplicas() bool { return !h.noAcks && !h.leaderOnly }

// replicaWait returns round.replicaWait for some phases.
func (st *stage) replicaWait(first, last int) time.Duration {
	var all []time.Duration
	for _, p := range st.playing() {
		if p.waitsForReplicas() {
			all = append(all, p.twin.waited(first, last).longest)
		}
	}
	if all == nil {
		return 0
	}
	return waitsOf(all).median
}

func (p *pair) report(t *testing.T, n, sent int, r round) {
	t.Helper()
	all := r.through.plus(r.down)
	line := fmt.Sprintf("round %d: %-10s %5d messages; Oncegate: %v, %v; Kafka alone: %v, %v", n, p.Name, sent, all, r.throughWaits, r.twin, r.twinWaits)
	if _, lastError, _ := p.through.state(); all.errors > 0 {
		line += fmt.Sprintf("; last error through Oncegate: %v", lastError)
	}
	t.Log(line)
}

// recount judges the whole run. A copy may have landed after its round was judged, or between rounds.
func (st *stage) recount(t *testing.T) {
	last := st.settle(t) - 1
	for _, p := range st.playing() {
		var r round
		r.down, _ = p.through.count(0, last) // the rounds have judged the errors
		r.twin, _ = p.twin.count(0, last)
		if len(referee{habits: p.habits}.judge([]round{r}).faults) > 0 {
			t.Errorf("%s, in the whole run: Oncegate: %v; Kafka alone: %v", p.Name, r.down, r.twin)
		}
	}
}
