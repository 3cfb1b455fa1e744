package clients

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/test/gate"
	"github.com/oncegate/oncegate/test/kafka"
	"github.com/oncegate/oncegate/test/secured"
	"github.com/oncegate/oncegate/test/tier"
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
}

// atOnce is how many cells run at the same time.
const atOnce = 4

// Each library runs with and without idempotence, and with every codec. Acknowledgements get
// lost on both hops, Oncegate is killed, or a broker is killed. Each record must be stored
// once, at the offset that the library got. And the library's consumer must read the same
// records through Oncegate.
func TestMatrix_Alone(t *testing.T) {
	tier.SkipUnlessNamed(t)
	kafka.Require(t)
	libraries, versions, codecs := chosen()
	book := openBook(t)
	libraries = slices.DeleteFunc(slices.Clone(libraries), func(l Library) bool {
		err := l.Missing()
		if err == nil {
			book.versions[l.Name], err = l.Version(t.Context())
		} else if !*full {
			kafka.RequireTools(t, err)
		}
		if err != nil {
			t.Errorf("%s is not available: %v", l.Name, err)
		}
		return err != nil
	})
	// on plays strikes on a cluster of their own.
	on := func(name string, o kafka.Options, libraries []Library, strikes ...string) {
		strikes = slices.DeleteFunc(strikes, func(s string) bool { return *onlyStrike != "" && *onlyStrike != s })
		if len(strikes) == 0 || len(libraries) == 0 {
			return
		}
		t.Run(name, func(t *testing.T) {
			w := &world{cluster: kafka.Start(t, o)}
			for _, strike := range strikes {
				w.play(t, book, strike, libraries, codecs)
			}
		})
	}
	for _, v := range versions {
		on(v, kafka.Options{Version: v, Brokers: 3}, libraries, controlOfAll, lostAcks, sidecarKill, brokerKill, emulated)
		if *full {
			on(v+"-SASL", secured.Faulty(v, 3), loggedIn(libraries), ownLogin)
		}
	}
}

// Oncegate gets SIGTERM while acknowledgements are on their way, and starts again. Unlike after a kill, no library may drop a
// success. Without -full, only kafka-python runs, which drops what it reads together with the end of a connection.
func TestOrderlyRestart_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	kafka.Require(t)
	libraries, _, _ := chosen()
	if !*full {
		libraries = []Library{KafkaPython}
	}
	for _, l := range libraries {
		kafka.RequireTools(t, l.Missing())
	}
	w := &world{cluster: kafka.Start(t, kafka.Options{Version: kafka.V44, Brokers: 3})}
	w.play(t, nil, sidecarStop, libraries, []string{"none", "gzip"})
}

// chosen returns what the flags ask for.
func chosen() (libraries []Library, versions, codecs []string) {
	libraries, versions, codecs = []Library{Librdkafka, FranzGo, KafkaGo}, []string{kafka.V44}, []string{"zstd"}
	if *full {
		among := func(list, name string) bool { return list == "" || slices.Contains(strings.Split(list, ","), name) }
		libraries = slices.DeleteFunc(slices.Clone(All), func(l Library) bool { return !among(*only, l.Name) })
		versions = slices.DeleteFunc([]string{kafka.V40, kafka.V44}, func(v string) bool { return !among(*onKafka, v) })
		codecs = slices.DeleteFunc(slices.Clone(Codecs), func(c string) bool { return !among(*withCodec, c) })
	}
	return libraries, versions, codecs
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
func (w *world) play(t *testing.T, book *book, strike string, libraries []Library, codecs []string) {
	t.Run(strings.ReplaceAll(strike, " ", "-"), func(t *testing.T) {
		idempotence := "auto"
		switch strike {
		case controlOfAll: // each run has its own fault proxies
			w.gates = make(chan *gate.Gate, 1)
			w.gates <- nil
			w.together(t, book, 1, cells(strike, libraries, []bool{false}, codecs[:1]))
			return
		case lostAcks:
			w.breakFar(t, lost)
		case ownLogin:
			codecs = codecs[:1]
			w.breakFar(t, lost)
		case emulated:
			idempotence, codecs = "none", codecs[:1]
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
			w.together(t, book, atOnce, cells(strike, libraries, both, codecs))
			return
		}
		for _, codec := range codecs { // one wave after the other, each with all libraries
			w.killBroker(t, book, cells(strike, libraries, both, []string{codec}))
		}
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
func (w *world) together(t *testing.T, book *book, most int, all []*cell) {
	next := make(chan *cell)
	var lanes sync.WaitGroup
	for range most {
		lanes.Go(func() {
			for c := range next {
				t.Run(c.name(), func(t *testing.T) { w.run(t, book, c) })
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
func (w *world) killBroker(t *testing.T, book *book, wave []*cell) {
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
			t.Run(c.name(), func(t *testing.T) { w.run(t, book, c) })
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
