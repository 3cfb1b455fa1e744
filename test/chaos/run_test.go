package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/audit/referee"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// outcome is the result of a run.
type outcome struct {
	name    string
	strikes int
	partial int // strikes for which not every lane had a request at the moment
	pairs   []verdict
}

// verdict holds the reports on a lane's records and on its control's.
type verdict struct {
	mode             string
	control, through *referee.Report
	unread           int64 // successes that the lane's side has received, and that it has not read
	brokenOtherwise  int   // broken acknowledgements that were given while Kafka was not losing records
}

// ok reports whether every record through Oncegate was acknowledged, and is stored once, in
// order, at the acknowledged offset.
func (v verdict) ok() bool {
	r := v.through
	return r.OK() && r.Sent > 0 && r.Acked == r.Sent && r.Distinct == r.Sent
}

// proves reports whether the faults made the control store records twice.
func (v verdict) proves() bool { return v.control.TooMany() > 0 }

// session is one run while its lanes are working.
type session struct {
	*world
	t      *testing.T
	topic  string
	lanes  []*run
	random *rand.Rand

	hold             time.Duration // how long requests are held before a strike
	strikes, partial int
	losing           *span // the time in which Kafka acknowledged records that it then lost, or nil
}

// span is a period of time.
type span struct{ From, To time.Time }

var topics atomic.Int64

// runs lets all lanes of the pairs produce while disturb breaks something. Then it judges
// them.
func (w *world) runs(t *testing.T, name string, pairs []pair, configs map[string]string, disturb func(*session)) outcome {
	t.Helper()
	s := &session{world: w, t: t, topic: fmt.Sprintf("chaos-%d", topics.Add(1)), random: rand.New(rand.NewPCG(*seed+w.ran[name], hash(name)))}
	t.Logf("%s: -seed %d", name, *seed+w.ran[name])
	w.ran[name]++
	w.cluster.CreateTopic(t, s.topic, partitions, configs)
	dir := folder(t, name)
	logged := len(w.gates[onceGate].Log(t))
	for _, p := range pairs {
		for _, l := range []lane{p.control, p.lane} {
			h, err := referee.CreateHistory(filepath.Join(dir, l.name+".jsonl"))
			if err != nil {
				t.Fatal(err)
			}
			s.lanes = append(s.lanes, &run{lane: l, history: h, patient: w.emulated && l.through == onceGate})
		}
	}
	s.work(func() { disturb(s) })
	for _, l := range s.lanes {
		if err := l.history.Close(); err != nil {
			t.Fatal(err)
		}
	}
	readLog(t, w.cluster, s.topic, dir)
	if err := os.WriteFile(filepath.Join(dir, "oncegate.log"), []byte(w.gates[onceGate].Log(t)[logged:]), 0o644); err != nil {
		t.Fatal(err)
	}
	unread := w.unread(s.lanes)
	w.awaitNoClients(t)
	o := outcome{name: name, strikes: s.strikes, partial: s.partial}
	for _, p := range pairs {
		v, err := s.verdictOf(dir, p)
		if err != nil {
			t.Fatal(err)
		}
		v.unread = unread[p.lane.name]
		o.pairs = append(o.pairs, v)
	}
	return o
}

// verdictOf judges a pair by the files in a run's folder.
func (s *session) verdictOf(dir string, p pair) (v verdict, err error) {
	v.mode = p.mode
	if v.control, err = judge(dir, p.control.name); err != nil {
		return v, err
	}
	if v.through, err = judge(dir, p.lane.name); err != nil || s.losing == nil {
		return v, err
	}
	v.brokenOtherwise, err = brokenOutside(dir, p.lane.name, *s.losing)
	return v, err
}

// work starts the producers, calls disturb while they write, and waits for them.
func (s *session) work(disturb func()) {
	s.t.Helper()
	ctx, cancel := context.WithCancel(s.t.Context())
	defer cancel()
	stop := make(chan struct{})
	var producing sync.WaitGroup
	defer func() { // also if the test fails
		cancel()
		producing.Wait()
	}()
	for _, l := range s.lanes {
		producing.Go(func() {
			defer l.done.Store(true)
			if err := l.produce(ctx, s.bootstrap(l.through), s.topic, stop); err != nil {
				s.t.Errorf("%s: %v (%d acknowledged, %d failed)", l.name, err, l.acked.Load(), l.failed.Load())
			}
		})
	}
	s.awaitProgress(ctx, 20)
	disturb()
	s.heal(s.t, s.topic)
	close(stop)
	late := time.AfterFunc(finishTimeout, cancel)
	producing.Wait()
	late.Stop()
}

// awaitProgress waits until every lane has n more acknowledgements. A lane may be slow, but must not
// stand still.
func (s *session) awaitProgress(ctx context.Context, n int64) {
	s.t.Helper()
	for _, l := range s.lanes {
		for acked, enough := l.acked.Load(), l.acked.Load()+n; acked < enough; acked = l.acked.Load() {
			limit := wait.Limit
			if acked == 0 {
				limit += time.Minute // its program must start first
			}
			if !wait.For(limit, func() bool { return l.acked.Load() > acked || ctx.Err() != nil }) || ctx.Err() != nil {
				s.t.Errorf("%s makes no progress: %d acknowledged, %d failed", l.name, l.acked.Load(), l.failed.Load())
				return
			}
		}
	}
}

// strikeAt makes a fault strike when every lane has a request at the cell's moment. It
// strikes at the leader of the partition.
func (s *session) strikeAt(c cell, partition int32) {
	s.t.Helper()
	broker := s.brokerFor(c.target, partition)
	a := newAmbush(broker, c.at, s.lanes)
	for _, l := range s.lanes {
		if s.emulated && l.through == onceGate {
			a.oneOf = append(a.oneOf, l.name)
		}
	}
	s.ambush.Store(a)
	select {
	case <-a.all:
		time.Sleep(s.hold)
	case <-time.After(3 * time.Second):
	}
	s.ambush.Store(nil)
	s.strikes++
	if a.missing() > 0 {
		s.partial++
	}
	release := sync.OnceFunc(func() { close(a.release) })
	defer release()
	s.strike(s.t, c, broker, s.random, release)
}

// brokerFor returns the broker at which a fault strikes: the partition's leader, or the
// active controller.
func (s *session) brokerFor(of target, partition int32) int32 {
	s.t.Helper()
	if of == controller {
		return s.controller(s.t)
	}
	for {
		if id := s.cluster.Leader(s.t, s.topic, partition); id > 0 {
			return id
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// runCell runs one cell of the matrix.
func (w *world) runCell(t *testing.T, c cell, pairs []pair) outcome {
	t.Helper()
	return w.runs(t, c.String(), pairs, nil, func(s *session) {
		for round := range rounds {
			if round > 0 && !s.unproven(c, pairs) {
				return
			}
			for i := range c.strikes() {
				s.strikeAt(c, int32((round+i)%partitions))
				if c.kind == kill && c.target != sidecar {
					s.balance(t, s.topic)
				}
				time.Sleep(time.Duration(s.random.IntN(60)) * time.Millisecond)
			}
		}
	})
}

// unproven reports whether there is a control that can store records twice, but hasn't done
// so yet.
func (s *session) unproven(c cell, pairs []pair) bool {
	s.t.Helper()
	copies := make(map[string]int)
	twice := make(map[string]bool) // controls
	eachStored(s.t, s.cluster, s.topic, func(e stored) {
		if copies[e.Value]++; copies[e.Value] > 1 {
			if r, err := referee.ParseRecord([]byte(e.Value)); err == nil {
				twice[r.Client] = true
			}
		}
	})
	return slices.ContainsFunc(pairs, func(p pair) bool { return p.mode != crowd && harmless(c, p.mode) == "" && !twice[p.control.name] })
}

// folder returns the folder for the histories and the log of a run.
func folder(t *testing.T, name string) string {
	t.Helper()
	if *histories == "" {
		return t.TempDir()
	}
	clean := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '-'
	}, name)
	if *times > 1 {
		clean += fmt.Sprint("-", topics.Load())
	}
	dir := filepath.Join(*histories, clean)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

// hash makes a run's name part of its seed. So a run makes the same random choices when it
// runs alone.
func hash(name string) (h uint64) {
	for _, b := range []byte(name) {
		h = h*31 + uint64(b)
	}
	return h
}
