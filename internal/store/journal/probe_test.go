package journal

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"go.uber.org/zap"
)

func TestProbe(t *testing.T) {
	t.Parallel()
	cfg := Config{Dir: filepath.Join(t.TempDir(), "state"), Size: 4 << 20, Log: zap.NewNop()}
	room, err := Probe(cfg)
	if left, _ := os.ReadDir(filepath.Dir(cfg.Dir)); err != nil || len(left) > 0 {
		t.Fatalf("the error is %v, and it has left %v", err, left)
	}
	j, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if room.Needs != int64(len(j.memory.all)) || room.Has < room.Needs {
		t.Errorf("%+v for a file of %d bytes", room, len(j.memory.all))
	}
	if _, err := Probe(cfg); !errors.Is(err, ErrInUse) {
		t.Errorf("while it is open, the error is %v", err)
	}
	j.head.version++
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Probe(cfg); !errors.As(err, new(errVersion)) {
		t.Errorf("for a newer format, the error is %v", err)
	}
}

// A check holds the shared lock for a moment. An Oncegate that starts then waits for it.
func TestProbeStopsNoStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		probe, err := os.Create(filepath.Join(dir, inflight))
		if err == nil {
			defer probe.Close()
			err = syscall.Flock(int(probe.Fd()), syscall.LOCK_SH)
		}
		if err != nil {
			t.Fatal(err)
		}
		var probing sync.WaitGroup
		defer probing.Wait()
		probing.Go(func() {
			synctest.Wait() // until the start waits
			syscall.Flock(int(probe.Fd()), syscall.LOCK_UN)
		})
		lock, err := lockDir(dir, inflight)
		if err != nil {
			t.Fatal(err)
		}
		lock.Close()
	})
}

// A child process that is just starting has a copy of each file. That must not keep the directory locked.
func TestACopyOfTheLockEndsWithIt(t *testing.T) {
	t.Parallel()
	cfg := Config{Dir: t.TempDir(), Size: 4 << 20, Log: zap.NewNop()}
	for range 2 {
		j, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		copied, err := syscall.Dup(int(j.lock.Fd()))
		if err != nil {
			t.Fatal(err)
		}
		defer syscall.Close(copied)
		if err := j.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
