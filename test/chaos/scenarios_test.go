package chaos

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// Faults that don't fit into the matrix.
func TestScenarios_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	kafka.RequireTools(t, missing())
	for _, s := range []struct {
		name    string
		run     func(t *testing.T, name string) outcome
		mayLose bool // Kafka itself loses acknowledged records
	}{
		{"the network is seconds late", lateNetwork, false},
		{"a tunnel is seconds late", lateTunnel, false},
		{"a broker's disk is full", diskFull, false},
		{"unclean leader election", uncleanElection, true},
	} {
		t.Run(s.name, func(t *testing.T) {
			o := s.run(t, s.name)
			fmt.Println(o)
			mustHold(t, o, nil, s.mayLose)
		})
	}
}

// lateNetwork lets the connections to Oncegate come from an address that is not on loopback, as those over a network do.
func lateNetwork(t *testing.T, name string) outcome {
	const elsewhere = "198.51.100.1"
	comeFrom := func(source string) {
		mustRun(t, "ip", "route", "replace", "table", "local", "local", "127.0.0.1", "dev", "lo", "src", source)
	}
	mustRun(t, "ip", "addr", "replace", elsewhere, "dev", "lo")
	comeFrom(elsewhere)
	t.Cleanup(func() { comeFrom("127.0.0.1") })
	return begin(t).runs(t, name, franz, nil, late)
}

// lateTunnel is lateNetwork on loopback. There, only its retry tells a late request from the last one of a program that has exited.
func lateTunnel(t *testing.T, name string) outcome { return begin(t).runs(t, name, franz, nil, late) }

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

// diskFull fills the small file system of one broker, which then shuts down.
func diskFull(t *testing.T, name string) outcome {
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
func uncleanElection(t *testing.T, name string) outcome {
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
