package chaos

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/figures"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

// sample holds what Oncegate's process uses at one moment.
type sample struct {
	RSS        int64
	Goroutines int
	Files      int
	Journal    int64 // bytes on disk, without IDs
	IDs        int64 // bytes in the files for ids
}

const (
	sampleEvery = 2 * time.Second
	// soakTTL is how long Oncegate remembers batches in case their client sends them
	// again. Memory and journal grow during that time. So only a much longer run can show
	// that they stop growing.
	soakTTL = time.Minute
	// mostIDs is how many bytes the files for ids may take. The ids of a window fit into one file of 1 MiB, which is removed when
	// the next one is full. So their size rises and falls every few minutes, and its means can't be compared.
	mostIDs = 2<<20 + 256<<10
)

// Oncegate runs for a long time between various clients and a cluster in which something
// breaks every few seconds. At the end it must not need more resources than in the middle.
// Its process is never killed, since that would hide a leak.
func TestSoak(t *testing.T) {
	if *minutes == 0 {
		t.Skip("only with -minutes")
	}
	kafka.RequireTools(t, missing())
	w := build(t, startKafka(t, clusterOptions()), append(ruleSettings, "IN_DOUBT_TTL="+soakTTL.String())...)
	keys := w.prepareIDs(t)
	mixed := append(franz, javaPair)
	length := time.Duration(*minutes) * time.Minute
	// Java's program needs the number of records in advance. It writes about 160 a second.
	last := &mixed[len(mixed)-1]
	last.control.records, last.lane.records = int(length.Seconds()*150), int(length.Seconds()*150)
	// While the JVMs are still compiling, answers take longer than the clients wait.
	w.runs(t, "warming up", franz, nil, func(s *session) { s.awaitProgress(t.Context(), 200) })
	var all, sharing []sample
	o := w.runs(t, fmt.Sprintf("soak of %v", length), mixed, nil, func(s *session) {
		stop := make(chan struct{})
		var sampling sync.WaitGroup
		finishIDs := keys.start(t)
		began := time.Now()
		sampling.Go(func() {
			for ticks := time.NewTicker(sampleEvery); ; {
				select {
				case <-ticks.C:
					all = append(all, measure(w.gates[onceGate], w.state))
					sharing = append(sharing, measure(keys.sharer, keys.state))
				case <-stop:
					return
				}
			}
		})
		for round := 0; time.Since(began) < length; round++ {
			if round%4 == 1 {
				keys.stumble(t)
			}
			if c := s.draw(); !c.killsOncegate() {
				s.strikeAt(c, int32(s.random.IntN(partitions)))
			}
			time.Sleep(time.Duration(1+s.random.IntN(4)) * time.Second)
		}
		close(stop)
		sampling.Wait()
		s.heal(t, s.topic)
		finishIDs()
	})
	wrong := append(growing(all), keys.judge(t, w.cluster)...)
	for _, figure := range growing(sharing) {
		wrong = append(wrong, "with a shared store, "+figure)
	}
	for _, v := range o.pairs {
		if !v.keepsPromise() {
			mustBeClean(t, v)
			wrong = append(wrong, v.mode+": "+v.String())
		}
		if !v.proves() {
			wrong = append(wrong, v.mode+": the control stored nothing twice")
		}
	}
	var sum totals
	sum.add(o)
	sum.finish(t)
	figures.Printf("after %v: %s", length, describe(all))
	t.Logf("with a shared store: %s", describe(sharing))
	for _, w := range wrong {
		t.Error(w)
	}
}

// measure samples an Oncegate. state is its STATE_DIR.
func measure(g *gate.Gate, state string) sample {
	var s sample
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", g.PID()))
	for line := range strings.Lines(string(status)) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == "VmRSS:" {
			kib, _ := strconv.ParseInt(f[1], 10, 64)
			s.RSS = kib << 10
		}
	}
	files, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", g.PID()))
	s.Files = len(files)
	filepath.WalkDir(state, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil
		}
		total := &s.Journal
		if filepath.Ext(path) == ".journal" {
			total = &s.IDs
		}
		if info, err := d.Info(); err == nil {
			*total += 512 * info.Sys().(*syscall.Stat_t).Blocks // the length of inflight never changes
		}
		return nil
	})
	// A paused process doesn't answer. Then this is 0, and mean leaves it out.
	s.Goroutines = g.Goroutines(time.Second)
	return s
}

// figure is one of the sampled values.
type figure struct {
	name  string
	of    func(sample) float64
	slack float64 // how much its mean may vary with the random faults
}

var soakFigures = []figure{
	{"MiB of memory", func(s sample) float64 { return float64(s.RSS) / (1 << 20) }, 2},
	{"goroutines", func(s sample) float64 { return float64(s.Goroutines) }, 4},
	{"open files", func(s sample) float64 { return float64(s.Files) }, 4},
	{"MiB of journal", func(s sample) float64 { return float64(s.Journal) / (1 << 20) }, 0.5},
}

// mean returns a figure's mean over a part of the soak. from and to are tenths of its
// length.
func (f figure) mean(all []sample, from, to int) float64 {
	part := all[len(all)*from/10 : len(all)*to/10]
	sum, n := 0.0, 0
	for _, s := range part {
		if v := f.of(s); v > 0 {
			sum, n = sum+v, n+1
		}
	}
	return sum / float64(max(n, 1))
}

// growing returns the figures that still grow. It compares the last three tenths with the
// three before them.
func growing(all []sample) (wrong []string) {
	if len(all) < 30 {
		return []string{fmt.Sprintf("%d samples are too few to see what grows", len(all))}
	}
	for _, f := range soakFigures {
		before, after := f.mean(all, 4, 7), f.mean(all, 7, 10)
		switch {
		case before == 0:
			wrong = append(wrong, f.name+": nothing was measured")
		case after > 1.15*before+f.slack:
			wrong = append(wrong, fmt.Sprintf("%s: not flat, %.1f in tenths 5 to 7, then %.1f", f.name, before, after))
		}
	}
	if most := peakOfIDs(all); most > mostIDs {
		wrong = append(wrong, fmt.Sprintf("the files for ids have grown to %d KiB, so old ones are not removed", most>>10))
	}
	return wrong
}

func peakOfIDs(all []sample) (most int64) {
	for _, s := range all {
		most = max(most, s.IDs)
	}
	return most
}

// describe returns the means of the last three tenths, and of the three before them.
func describe(all []sample) string {
	var parts []string
	for _, f := range soakFigures {
		parts = append(parts, fmt.Sprintf("%s %.1f (before: %.1f)", f.name, f.mean(all, 7, 10), f.mean(all, 4, 7)))
	}
	parts = append(parts, fmt.Sprintf("at most %d KiB of ids", peakOfIDs(all)>>10))
	return strings.Join(parts, ", ")
}

// draw returns a random cell for which Oncegate promises to prevent duplicates. Killed
// brokers are rare, since they take long.
func (s *session) draw() cell {
	all := slices.DeleteFunc(matrix(), func(c cell) bool {
		return slices.ContainsFunc(franz, func(p pair) bool { return beyond(c, p.mode) != "" })
	})
	for {
		c := all[s.random.IntN(len(all))]
		if c.kind != kill || c.killsOncegate() || s.random.IntN(4) == 0 {
			return c
		}
	}
}
