package e2e

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/audit/referee"
	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// scenario is a workload, and the faults that happen during it.
type scenario struct {
	cluster *kafka.Cluster
	clients []string // that produce at the same time
	records int      // of each client
	aborted int      // records of each client that it aborts
	pace    time.Duration
	// near and far are the fault plans of the hops from the clients to Oncegate
	// and from there to the brokers; empty: nothing goes wrong there. A control
	// run has one hop and the plan of near, or else of far.
	near, far string
	// disturb, if any, is called when every client is in the middle of its work.
	disturb func(*testing.T, *run)
	// leadersMove says that disturb moves leaders. Java then writes to the old and the new leader
	// at once. If the old one is slow, its answers come later, as straight to Kafka. So their
	// order is not judged.
	leadersMove bool
	env         []string // of Oncegate
	// responseTimeout is how long clients wait for an answer; 0: a time that suits each library.
	responseTimeout time.Duration
}

// run is one run of a scenario.
type run struct {
	scenario
	topic     string
	gate      *oncegate // nil in a control run
	near, far *faults.Plan
	proxies   []*faults.Proxy // that the clients connect to
	bootstrap []string        // for the clients
	answers   *answers
	misses    []string // see missed
}

// missed notes that the faults have not hit what they aim at. So the run has shown too little.
func (r *run) missed(format string, args ...any) {
	r.misses = append(r.misses, fmt.Sprintf(format, args...))
}

// rounds is how often a scenario runs at most.
const rounds = 4

// untilHit calls play in a subtest, and again while its faults miss. Where they strike depends on
// the machine's speed. Each round has twice as many records as the last one. Any other failure
// counts in every round.
func (s scenario) untilHit(t *testing.T, name string, play func(*testing.T, *run)) {
	t.Helper()
	for round, again := 1, true; again; round++ {
		again = false
		t.Run(name, func(t *testing.T) {
			r := &run{scenario: s, topic: newTopic(t, s.cluster), answers: newAnswers(t)}
			play(t, r)
			if len(r.misses) == 0 {
				return
			}
			t.Log(strings.Join(r.misses, "\n"))
			if round == rounds {
				t.Errorf("the faults have missed in %d rounds, so the test has shown nothing", rounds)
			}
			again = !t.Failed()
		})
		s.records, s.aborted = 2*s.records, 2*s.aborted
	}
}

// control runs the scenario directly with Kafka, with idempotence off. Some records must be
// stored twice.
func (s scenario) control(t *testing.T) {
	s.untilHit(t, "control", func(t *testing.T, r *run) {
		text := s.near
		if text == "" {
			text = s.far
		}
		r.near = kafka.Plan(t, text)
		r.bootstrap = s.cluster.FaultyBootstrap()
		r.proxies = s.cluster.Break(t, r.near)
		report := r.run(t, false)
		t.Logf("faults %v: %s; %d duplicates of %d records", r.near, r.near.Counts(), report.TooMany(), report.Sent)
		if report.TooMany() == 0 {
			r.missed("the faults caused no duplicates:\n%v", report)
		}
	})
}

// through runs the scenario with idempotent clients through Oncegate. Each record must be
// stored once, in order, at the acknowledged offset. After that, check can look at what
// Oncegate did.
func (s scenario) through(t *testing.T, name string, check func(*testing.T, *run)) {
	s.untilHit(t, name, func(t *testing.T, r *run) {
		r.near, r.far = kafka.Plan(t, s.near), kafka.Plan(t, s.far)
		upstream := s.cluster.Bootstrap()
		if s.far != "" {
			upstream = s.cluster.FaultyBootstrap()
			s.cluster.Break(t, r.far)
		}
		r.gate = startOncegate(t, upstream, kafka.FaultyHost, s.env...)
		for port := r.gate.Port; port <= r.gate.Port+gate.BrokerPorts; port++ {
			r.proxies = append(r.proxies, kafka.Break(t, port, r.near))
		}
		if s.near != "" {
			for _, b := range s.cluster.Brokers() {
				stayConnected(t, r.gate.Port+1+int(b.ID))
			}
		}
		r.bootstrap = []string{fmt.Sprintf("%s:%d", kafka.FaultyHost, r.gate.Port)}
		report := r.run(t, true)
		if s.leadersMove {
			report.AnswersOutOfOrder = 0
		}
		mustBeClean(t, report, r.records*len(s.clients), r.aborted*len(s.clients))
		t.Logf("near faults %v: %s; far faults %v: %s; %d retries answered by Oncegate, %d requests sent again by it",
			r.near, r.near.Counts(), r.far, r.far.Counts(), r.gate.answered(t), r.gate.resent(t))
		if check != nil {
			check(t, r)
		}
	})
}

// limit is how long the producers may take for a run.
const limit = 3 * time.Minute

func (r *run) run(t *testing.T, idempotent bool) *referee.Report {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	var producing sync.WaitGroup
	defer producing.Wait()
	defer cancel()
	for _, name := range r.clients {
		w := workload{
			client: name, bootstrap: r.bootstrap, topic: r.topic, count: r.records, pace: r.pace,
			responseTimeout: r.responseTimeout, idempotent: idempotent, answers: r.answers,
		}
		producing.Go(func() {
			switch err := libraries[name](ctx, w); {
			case err == nil:
			case r.gate == nil:
				t.Logf("%s gave up in the control run: %v", name, err)
			default:
				t.Errorf("%s: %v", name, err)
			}
		})
		if r.disturb != nil {
			r.await(t, name, 1)
		}
	}
	if r.disturb != nil {
		r.awaitMiddle(t)
		r.disturb(t, r)
	}
	producing.Wait()
	if r.gate != nil {
		wait.Until(t, "Oncegate has nothing in flight", func() bool { return r.gate.Metric(t, "oncegate_in_flight_requests") == 0 })
	}
	return checkLog(t, r.cluster, r.topic, r.answers.History)
}

// awaitMiddle waits until every client is in the middle of its work.
func (r *run) awaitMiddle(t *testing.T) {
	t.Helper()
	for _, name := range r.clients {
		r.await(t, name, r.records/10)
	}
	for _, name := range r.clients {
		if n := r.answers.of(name); n > r.records*9/10 {
			r.missed("%s has %d of %d acknowledgements before anything is disturbed", name, n, r.records)
		}
	}
}

// await waits until a client has n acknowledgements.
func (r *run) await(t *testing.T, client string, n int) {
	t.Helper()
	if !wait.For(limit, func() bool { return r.answers.of(client) >= n }) {
		t.Fatalf("%s has only %d of %d acknowledgements after %v", client, r.answers.of(client), r.records, limit)
	}
}

// stayConnected connects another client to a broker through Oncegate until the test ends. While
// nobody is connected to a broker, one with another log could take its place. So Oncegate then
// lets the broker answer retries.
func stayConnected(t *testing.T, port int) {
	t.Helper()
	c, err := raw.Dial(fmt.Sprintf("127.0.0.1:%d", port), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if _, err := c.Ask(kmsg.NewPtrApiVersionsRequest()); err != nil {
		t.Fatal(err)
	}
}
