package clients

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/test/kit/figures"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// lost breaks connections around Produce requests, mostly so that the batch is stored but
// the answer is lost. If a broker or Oncegate is killed, slow delays the acknowledgements
// instead, so that some are on their way.
const (
	lost    = "seed=1 lose-ack=0.1 reset-ack=0.03 cut-after=0.03 cut-before=0.03"
	limited = "seed=2 limit=12 lose-ack=0.1 reset-ack=0.03 cut-after=0.03 cut-before=0.03" // for one library
	// hungUp is for the connections of clients without idempotence. An answer counts as
	// delivered once the client's machine has acknowledged it, so none is lost here.
	hungUp = "seed=2 limit=12 cut-after=0.15 cut-before=0.04"
	slow   = "seed=1 delay=30ms delay-ack=1"
)

// A strike is what breaks in the middle of a cell.
const (
	lostAcks     = "lost acks"
	emulated     = "Kafka without idempotence" // lost acks, and Kafka gets no producer ids
	ownLogin     = "own login"                 // lost acks, and the client's SASL passes through
	sidecarKill  = "sidecar restart"
	sidecarStop  = "orderly restart"
	brokerKill   = "broker restart"
	controlOfAll = "control" // lost acks, without Oncegate
)

// world is one Kafka with several Oncegates in front of it. Each serves one cell at a time.
type world struct {
	cluster *kafka.Cluster
	gates   chan *gate.Gate
	sum     *totals
}

// atOnce is how many cells run at the same time.
const atOnce = 4

// Each library runs with and without idempotence. Acknowledgements get lost on both hops, with every
// codec. Oncegate is killed or stopped, or a broker is killed. Each record must be stored once, at the
// offset that the library got. And the library's consumer must read the same records through Oncegate.
//
// Every fourth record is equal to others. After an orderly restart, unlike after a kill, no library may drop a success.
func TestMatrix_Alone(t *testing.T) {
	tier.SkipUnlessNamed(t)
	kafka.Require(t)
	libraries, codecs := chosen(t)
	var sum totals
	// on plays strikes on a cluster of their own.
	on := func(name string, o kafka.Options, libraries []Library, strikes ...string) {
		t.Run(name, func(t *testing.T) {
			w := &world{cluster: kafka.Start(t, o), sum: &sum}
			for _, strike := range strikes {
				w.play(t, strike, libraries, codecs)
			}
		})
	}
	strikes := []string{controlOfAll, lostAcks, sidecarKill, brokerKill, emulated}
	if *full {
		strikes = append(strikes, sidecarStop)
	}
	on("open", kafka.Options{Version: kafka.V44, Brokers: 3}, libraries, strikes...)
	if *full {
		on("SASL", secured.Faulty(kafka.V44, 3), loggedIn(libraries), ownLogin)
	}
	figures.Printf("%d clients, %d records acknowledged, %d lost, %d stored twice (controls: %d of %d)",
		len(libraries), sum.acked.Load(), sum.lost.Load(), sum.twice.Load(), sum.inControls.Load(), len(libraries)*records)
}

// totals are sums over cells.
type totals struct{ acked, lost, twice, inControls atomic.Int64 }

func (s *totals) add(c *cell) {
	if c.strike == controlOfAll {
		s.inControls.Add(c.report.TooMany())
		return
	}
	s.acked.Add(c.report.Acked)
	s.lost.Add(c.report.Missing())
	s.twice.Add(c.report.TooMany())
}

// chosen returns what the flags ask for. It installs the libraries, and leaves out those whose language is missing.
func chosen(t *testing.T) (libraries []Library, codecs []string) {
	asked, codecs := []Library{Librdkafka, FranzGo, KafkaGo}, []string{"zstd"}
	if *full {
		asked, codecs = All, Codecs
	}
	for _, l := range asked {
		if *only != "" && !slices.Contains(strings.Split(*only, ","), l.Name) {
			continue
		}
		if err := l.Missing(); err != nil {
			t.Run(l.Name, func(t *testing.T) { kafka.RequireTools(t, err) })
			continue
		}
		version, err := l.Version(t.Context())
		if err != nil {
			t.Errorf("%s is not available: %v", l.Name, err)
			continue
		}
		t.Log(l.Name, version)
		libraries = append(libraries, l)
	}
	return libraries, codecs
}

// loggedIn returns the libraries whose programs can log in, each with a user.
func loggedIn(libraries []Library) (all []Library) {
	for _, l := range libraries {
		if l.LogsIn {
			all = append(all, l.As(secured.User, secured.Secret))
		}
	}
	return all
}

// play runs all cells of one strike.
func (w *world) play(t *testing.T, strike string, libraries []Library, codecs []string) {
	t.Run(strings.ReplaceAll(strike, " ", "-"), func(t *testing.T) {
		if strike != lostAcks {
			codecs = codecs[:1]
		}
		idempotence := "auto"
		switch strike {
		case controlOfAll: // each run has its own fault proxies
			w.gates = make(chan *gate.Gate, 1)
			w.gates <- nil
			w.together(t, 1, cells(strike, libraries, []bool{false}, codecs))
			return
		case lostAcks, ownLogin:
			w.breakFar(t, lost)
		case emulated:
			idempotence = "none"
			w.breakFar(t, lost)
		default:
			w.breakFar(t, slow)
		}
		both := []bool{false, true}
		lanes := atOnce
		if strike == brokerKill {
			lanes = len(both) * len(libraries)
		}
		w.gates = make(chan *gate.Gate, lanes)
		for range lanes {
			w.gates <- gate.Start(t, binary, w.cluster.FaultyBootstrap(), kafka.FaultyHost, "STATE_DIR="+t.TempDir(), "UPSTREAM_IDEMPOTENCE="+idempotence)
		}
		if strike != brokerKill {
			w.together(t, atOnce, cells(strike, libraries, both, codecs))
			return
		}
		w.killBroker(t, cells(strike, libraries, both, codecs))
	})
}

// cells returns the cells that the libraries support.
func cells(strike string, libraries []Library, idempotent []bool, codecs []string) (all []*cell) {
	for _, codec := range codecs {
		for _, i := range idempotent {
			for _, l := range libraries {
				if !i || l.NotIdempotent == "" {
					all = append(all, &cell{library: l, idempotent: i, codec: codec, strike: strike})
				}
			}
		}
	}
	return all
}

// breakFar starts fault proxies in front of the brokers.
func (w *world) breakFar(t *testing.T, text string) *faults.Plan {
	t.Helper()
	plan := kafka.Plan(t, text)
	w.cluster.Break(t, plan)
	return plan
}

// together runs cells, some at the same time.
func (w *world) together(t *testing.T, most int, all []*cell) {
	next := make(chan *cell)
	var lanes sync.WaitGroup
	for range most {
		lanes.Go(func() {
			for c := range next {
				t.Run(c.name(), func(t *testing.T) { w.run(t, c) })
			}
		})
	}
	for i, c := range all {
		c.leader = int32(i%3 + 1)
		next <- c
	}
	close(next)
	lanes.Wait()
}

// killBroker runs all cells at the same time, and kills the broker that leads
// all their partitions when they are in the middle of their work.
func (w *world) killBroker(t *testing.T, wave []*cell) {
	victim := w.cluster.Brokers()[0]
	struck, back := make(chan struct{}), make(chan struct{})
	var ready, done sync.WaitGroup
	for _, c := range wave {
		c.leader, c.back = victim.ID, back
		ready.Add(1)
		c.disturb = func(*testing.T) {
			ready.Done()
			<-struck
		}
		done.Go(func() {
			t.Run(c.name(), func(t *testing.T) { w.run(t, c) })
			if !c.disturbed { // it failed early
				ready.Done()
			}
		})
	}
	ready.Wait()
	// After this pause, some of the next records are on their way.
	close(struck)
	time.Sleep(20 * time.Millisecond)
	victim.Kill()
	time.Sleep(time.Second)
	if err := victim.Start(); err != nil {
		t.Error(err)
	}
	close(back)
	done.Wait()
}
