package defaults

import (
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// A client learns from a refused connection that its broker is down. These programs have to connect just then.
func TestBrokersAreDown(t *testing.T) {
	kafka.RequireTools(t, cannotCount())
	o := startOutages(t, chosenOf(t, outageLibraries()))
	t.Run("starting pod", o.startPods)
	t.Run("starting program", o.startBehindRunningGates)
	t.Run("consumer", o.interruptConsumers)
	t.Run("idle producer", o.killIdleLeader) // last, since the broker stays dead
}

const (
	shortOutage = 4 * time.Second
	orders      = 20 // messages that a producer gets during an outage
)

// startPods starts each Oncegate, and then its producer, while no broker can be reached.
func (o *outages) startPods(t *testing.T) {
	bringUp := o.takeDown(t, o.cluster.Brokers())
	st := o.newStage(t, gate.Launch)
	wait.For(wait.Limit, st.gatesRefuse) // a port accepts until its Oncegate knows
	o.startWhileDown(t, st, "pod", bringUp)
}

// startBehindRunningGates starts producers while no broker can be reached. Their Oncegates have had no client yet.
func (o *outages) startBehindRunningGates(t *testing.T) {
	onlyInFull(t)
	st := o.newStage(t, gate.Start)
	bringUp := o.takeDown(t, o.cluster.Brokers())
	time.Sleep(2 * time.Second) // gatesRefuse would be their first client
	o.startWhileDown(t, st, "program", bringUp)
}

// startWhileDown starts producers, gives them messages, and then ends the outage.
func (o *outages) startWhileDown(t *testing.T, st *stage, name string, bringUp func()) {
	o.createTopics(t, name)
	down := o.watch(t, st, o.cluster.Brokers())
	o.startProducers(t, st, name, 0)
	phase := st.handToAll(orders)
	for _, p := range st.pairs {
		if !wait.For(longest, func() bool { twin, client, _ := down.tries(p); return twin > 0 && client > 0 }) {
			t.Fatalf("no verdict: a program of %s does not try to connect", p.Name)
		}
	}
	time.Sleep(shortOutage)
	down.compareAttempts(t, st)
	if !st.gatesRefuse() {
		t.Error("a health check that dials Oncegate's port says that Kafka is up")
	}
	bringUp()
	st.compareStored(t, phase)
}

// gatesRefuse reports whether all Oncegates run, and their bootstrap ports refuse connections.
func (st *stage) gatesRefuse() bool {
	dial := func(addr string) error {
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			conn.Close()
		}
		return err
	}
	for _, p := range st.pairs {
		if dial(p.gate.Admin) != nil || !errors.Is(dial(p.gate.Bootstrap()), syscall.ECONNREFUSED) {
			return false
		}
	}
	return true
}

// killIdleLeader kills the leader of producers that have closed their idle connections, and then gives them messages.
func (o *outages) killIdleLeader(t *testing.T) {
	const idleAfter = 2 * time.Second
	o.createTopics(t, "idle")
	st := o.newStage(t, gate.Start)
	o.startProducers(t, st, "idle", idleAfter)
	first := st.handToAll(1)
	st.awaitSides(t, "its first message is stored", func(s *side) bool { return s.storedOf(first) == 1 })
	time.Sleep(3 * idleAfter) // franz-go needs up to twice that time

	leader := o.cluster.Brokers()[:1]
	down := o.watch(t, st, leader)
	o.takeDown(t, leader)
	leader[0].Kill()
	time.Sleep(time.Second)
	phase := st.handToAll(orders)
	time.Sleep(shortOutage) // the election comes later, after broker.session.timeout.ms
	down.compareAttempts(t, st)
	st.compareStored(t, phase)
	for _, p := range st.playing() {
		if twin, _, _ := down.tries(p); twin == 0 || p.twin.leaderships() == 0 || p.through.leaderships() == 0 {
			t.Errorf("no verdict: the fault has missed %s: its twin has not tried the dead leader, or no new one has stored its messages", p.Name)
		}
	}
}

func (o *outages) createTopics(t *testing.T, suffix string) {
	for _, l := range o.libraries {
		o.createTopic(t, l.Name+"-through-"+suffix)
		o.createTopic(t, l.Name+"-twin-"+suffix)
	}
}

// startProducers gives each pair its producers, for the topics of createTopics. With idleAfter 0, their libraries decide
// when a connection is idle.
func (o *outages) startProducers(t *testing.T, st *stage, suffix string, idleAfter time.Duration) {
	for _, p := range st.pairs {
		l := p.Library
		if idleAfter > 0 {
			l = l.IdleAfter(idleAfter)
		}
		p.through = startSide(t, l, []string{p.gate.Bootstrap()}, p.Name+"-through-"+suffix)
		p.twin = startSide(t, l, o.bootstrap(p.library, true), p.Name+"-twin-"+suffix)
	}
	st.readLogs(t)
}

// handToAll begins a phase, gives each pair n messages, and returns the phase.
func (st *stage) handToAll(n int) int {
	phase := st.nextPhase()
	for _, p := range st.playing() {
		st.hand(p, n, small)
	}
	return phase
}

// compareStored waits until all producers work again, and judges the messages of a phase. A producer that has crashed
// behind Oncegate fails as stuck.
func (st *stage) compareStored(t *testing.T, phase int) {
	t.Helper()
	st.nextPhase()
	go st.feed(t)
	st.settle(t)
	for _, p := range st.playing() {
		var r round
		r.through, _ = p.through.count(phase, phase)
		r.twin, _ = p.twin.count(phase, phase)
		through, twin := p.through.storedOf(phase), p.twin.storedOf(phase)
		_, lastError, _ := p.through.state()
		t.Logf("%-16s of %d messages, %d are stored through Oncegate, and %d with Kafka alone", p.Name, orders, through, twin)
		// A message that is not stored is an error or a loss. Harm that depends on chance gets no second round, and is not judged.
		for _, fault := range (referee{habits: p.habits}).judge([]round{r}).faults {
			t.Errorf("%s: %s; the last error was %v", p.Name, fault, lastError)
		}
		if !p.impatient && twin < orders {
			t.Errorf("no verdict: %s stores only %d messages with Kafka alone", p.Name, twin)
		}
	}
}
