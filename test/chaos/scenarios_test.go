package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncegate/oncegate/test/kafka"
)

// scenario is a run that doesn't fit into the matrix.
type scenario struct {
	name    string
	quick   bool // runs without -full, too
	mayLose bool // Kafka itself loses acknowledged records
	run     func(t *testing.T, w *world, name string) outcome
}

// lostAck causes duplicates if nothing prevents them. It accompanies faults that lose no
// answers themselves.
var lostAck = cell{oneBroker, cut, afterAppend}

func scenarios() []scenario {
	return []scenario{
		{"random faults", true, false, randomFaults(franz, 6, 60)},
		{"the network is seconds late", false, false, disturbed(franz, late)},
		{"leaders move", false, false, disturbed(franz, moveLeaders)},
		{"partitions are reassigned", false, false, disturbed(franz, reassign)},
		{"brokers are restarted one after the other", false, false, disturbed(franz, rollingRestart)},
		{"a broker's disk is full", false, false, diskFull},
		{"unclean leader election", false, true, uncleanElection},
		{"random faults, Java", false, false, randomFaults(javas, 20, 20)},
	}
}

func disturbed(pairs []pair, disturb func(*session)) func(*testing.T, *world, string) outcome {
	return func(t *testing.T, w *world, name string) outcome { return w.runs(t, name, pairs, nil, disturb) }
}

// randomFaults draws cells of the matrix from the seed, and prints each.
func randomFaults(pairs []pair, few, many int) func(*testing.T, *world, string) outcome {
	return disturbed(pairs, func(s *session) {
		n := few
		if *full {
			n = many
		}
		for range n {
			c := s.draw()
			fmt.Printf("    %v\n", c)
			s.strikeAt(c, int32(s.random.IntN(partitions)))
			time.Sleep(time.Duration(s.random.IntN(300)) * time.Millisecond)
		}
	})
}

// draw returns a random cell for which Oncegate promises to prevent duplicates. Killed
// brokers are rare, since they take long.
func (s *session) draw() cell {
	all := slices.DeleteFunc(matrix(), func(c cell) bool {
		return slices.ContainsFunc(franz, func(p pair) bool { return beyond(c, p.mode) != "" })
	})
	for {
		c := all[s.random.IntN(len(all))]
		if c.kind != kill || c.target == sidecar || s.random.IntN(4) == 0 {
			return c
		}
	}
}

// late delays requests and answers until the clients have given up, sent again, and gone on
// for a while. It doesn't delay answers that the client's side has acknowledged: see beyond.
func late(s *session) {
	s.hold = 3 * responseTimeout
	for i := range int32(3) {
		for m := range beforeClientAnswer {
			s.strikeAt(cell{oneBroker, cut, m}, i%partitions)
			time.Sleep(time.Duration(s.random.IntN(300)) * time.Millisecond)
		}
	}
}

func moveLeaders(s *session) {
	for range 4 {
		for p := range int32(partitions) {
			s.strikeAt(lostAck, p)
			s.cluster.MoveLeader(s.t, s.topic, p)
			s.strikes++
		}
	}
}

// reassign moves every partition's replicas around the brokers.
func reassign(s *session) {
	for _, to := range [][]int32{{1, 2}, {2, 3}, {3, 1}, {1, 2, 3}} {
		s.strikeAt(lostAck, 0)
		var change kadm.AlterPartitionAssignmentsReq
		for p := range int32(partitions) {
			change.Assign(s.topic, p, to)
		}
		ctx, cancel := context.WithTimeout(s.t.Context(), 30*time.Second)
		r, err := s.cluster.Admin().AlterPartitionAssignments(ctx, change)
		if err == nil {
			err = r.Error()
		}
		if err != nil {
			s.t.Errorf("reassigning to %v: %v", to, err)
		}
		s.strikes++
		for moving := true; moving && ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			var all kadm.TopicsSet
			all.Add(s.topic, 0, 1, 2)
			left, err := s.cluster.Admin().ListPartitionReassignments(ctx, all)
			moving = err != nil || len(left) > 0
		}
		cancel()
		s.cluster.AwaitInSync(s.t, s.topic)
	}
}

func rollingRestart(s *session) {
	for i, b := range s.cluster.Brokers() {
		s.strikeAt(lostAck, int32(i%partitions))
		if err := b.Stop(); err != nil {
			s.t.Error(err)
		}
		s.strikes++
		if err := b.Start(); err != nil {
			s.t.Error(err)
		}
		s.balance(s.t, s.topic)
	}
}

// diskFull fills the small file system of one broker, which then shuts down.
func diskFull(t *testing.T, _ *world, name string) outcome {
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=96m"); err != nil {
		t.Fatalf("mounting a small file system: %v", err)
	}
	t.Cleanup(func() { syscall.Unmount(dir, syscall.MNT_DETACH) })
	options := clusterOptions()
	options.PerBroker = func(id int32) map[string]string {
		if id != 3 {
			return nil
		}
		// Segments of the internal topics are preallocated in index files.
		return map[string]string{"log.dirs": filepath.Join(dir, "data"), "log.index.size.max.bytes": "1048576"}
	}
	w := build(t, startKafka(t, options))
	return w.runs(t, name, franz, map[string]string{"segment.bytes": "1048576", "segment.index.bytes": "102400"}, func(s *session) {
		for range 2 {
			s.strikes++
			filler := fill(t, dir)
			b := w.cluster.Broker(3)
			for until := time.Now().Add(20 * time.Second); b.Running() && time.Now().Before(until); {
				time.Sleep(50 * time.Millisecond)
			}
			if b.Running() {
				t.Error("the broker still runs: its disk was not full enough")
			}
			if err := os.Remove(filler); err != nil {
				t.Fatal(err)
			}
			if err := w.cluster.Heal(); err != nil {
				t.Fatal(err)
			}
			s.balance(t, s.topic)
		}
	})
}

// fill writes a file until there is no space left.
func fill(t *testing.T, dir string) string {
	t.Helper()
	f, err := os.Create(filepath.Join(dir, "filler"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for block := make([]byte, 64<<10); len(block) > 0; {
		if _, err := f.Write(block); errors.Is(err, syscall.ENOSPC) {
			block = block[:len(block)/2]
		} else if err != nil {
			t.Fatal(err)
		}
	}
	return f.Name()
}

// uncleanElection makes a broker the leader that was not in sync. Records are lost if only
// the previous leader had stored them.
func uncleanElection(t *testing.T, _ *world, name string) outcome {
	options := clusterOptions()
	options.Controllers = 1 // so that the quorum survives when brokers are killed
	w := build(t, startKafka(t, options))
	configs := map[string]string{"unclean.leader.election.enable": "true", "min.insync.replicas": "1"}
	return w.runs(t, name, franz, configs, func(s *session) {
		s.strikes++
		last, others := w.cluster.Broker(1), []*kafka.Broker{w.cluster.Broker(2), w.cluster.Broker(3)}
		s.losing = &span{From: time.Now()}
		each(others, (*kafka.Broker).Kill)
		s.awaitLeader(last.ID)
		s.awaitProgress(t.Context(), 60) // stored by only one broker
		last.Kill()
		s.losing.To = time.Now().Add(responseTimeout) // answers may still be on their way
		each(others, func(b *kafka.Broker) {
			if err := b.Start(); err != nil {
				t.Error(err)
			}
		})
		s.awaitProgress(t.Context(), 30)
	})
}

// awaitLeader waits until one broker leads all partitions.
func (s *session) awaitLeader(id int32) {
	s.t.Helper()
	for until := time.Now().Add(20 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		leads := 0
		for p := range int32(partitions) {
			if s.cluster.Leader(s.t, s.topic, p) == id {
				leads++
			}
		}
		if leads == partitions {
			return
		}
		if time.Now().After(until) {
			s.t.Errorf("broker %d leads only %d of %d partitions", id, leads, partitions)
			return
		}
	}
}

// String returns a cell's name.
func (c cell) String() string { return fmt.Sprintf("%v, %v, %v", c.target, c.kind, c.at) }
