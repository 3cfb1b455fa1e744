package kafka

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
)

// If many callers need a folder at the same time, one builds it, and all of them get
// the complete folder. A failed build doesn't leave a folder that looks complete.
func TestCached(t *testing.T) {
	t.Setenv("ONCEGATE_CACHE", t.TempDir())
	broken := errors.New("broken")
	_, err := Cached("a/b", func(dir string) error {
		os.WriteFile(filepath.Join(dir, "half"), nil, 0o644)
		return broken
	})
	if !errors.Is(err, broken) {
		t.Fatalf("the build failed, but Cached returned the error %v", err)
	}

	var builds atomic.Int32
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			dir, err := Cached("a/b", func(dir string) error {
				builds.Add(1)
				return os.WriteFile(filepath.Join(dir, "whole"), nil, 0o644)
			})
			if err != nil {
				t.Error(err)
				return
			}
			files, err := os.ReadDir(dir)
			if err != nil || len(files) != 1 || files[0].Name() != "whole" {
				t.Errorf("the folder contains %v (error: %v), want only the file whole", files, err)
			}
		})
	}
	all.Wait()
	if n := builds.Load(); n != 1 {
		t.Errorf("built %d times", n)
	}
}

// FreePorts never returns the same port twice, nor a port that is in use.
func TestFreePorts(t *testing.T) {
	given := make(map[int]bool)
	for range 30 {
		first, err := FreePorts(7)
		if err != nil {
			t.Fatal(err)
		}
		for p := first; p < first+7; p++ {
			if given[p] {
				t.Errorf("port %d was returned twice", p)
			}
			given[p] = true
			if !isFree(FaultyHost, p) {
				t.Errorf("port %d is in use", p)
			}
		}
	}
}

// Tests give their ports back, so any number of them can run. No two have the same port at the same
// time, and none gets a port that somebody still listens on.
func TestPorts(t *testing.T) {
	var taken net.Listener
	t.Run("leaves a listener behind", func(t *testing.T) {
		var err error
		if taken, err = net.Listen("tcp", fmt.Sprint("127.0.0.1:", Ports(t, 3)+1)); err != nil {
			t.Fatal(err)
		}
	})
	defer taken.Close()
	kept, rows := Ports(t, 3), make(map[int]bool)
	for range 4 * resting {
		t.Run("", func(t *testing.T) {
			first := Ports(t, 3)
			if rows[first] = true; first == kept || first+1 == taken.Addr().(*net.TCPAddr).Port {
				t.Errorf("port %d is in use", first)
			}
		})
	}
	if len(rows) > 2*resting {
		t.Errorf("%d tests, one after the other, have used %d rows of ports", 4*resting, len(rows))
	}
}
