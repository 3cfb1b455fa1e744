package hostile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/bench/null"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// buildOnce builds the binary without the race detector, since the tests measure memory.
var buildOnce = sync.OnceValues(func() (string, error) {
	binary, remove, err := gate.Build()
	removeBinary = remove
	return binary, err
})

var removeBinary = func() {}

// startGate runs Oncegate in front of a null broker.
func startGate(t *testing.T, env ...string) *gate.Gate {
	t.Helper()
	return startGateBefore(t, startBroker(t), env...)
}

// startBroker runs a null broker, and returns its address.
func startBroker(t *testing.T) string {
	t.Helper()
	broker, err := null.Start("127.0.0.1:0", 8)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Close)
	return broker.Addr()
}

func startGateBefore(t *testing.T, broker string, env ...string) *gate.Gate {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Fatal("a process's memory and file descriptors are read from /proc")
	}
	binary, err := buildOnce()
	if err != nil {
		t.Fatal(err)
	}
	return gate.Start(t, binary, []string{broker}, "127.0.0.1", env...)
}

// usage holds the resources that a process uses.
type usage struct {
	goroutines, fds, rss int // rss in KiB
}

func (u usage) String() string {
	return fmt.Sprintf("%d goroutines, %d file descriptors, %.1f MiB resident", u.goroutines, u.fds, float64(u.rss)/1024)
}

var (
	residentOf = regexp.MustCompile(`(?m)^VmRSS:\s+(\d+) kB$`)
)

func usageOf(t *testing.T, g *gate.Gate) (u usage) {
	t.Helper()
	u.goroutines = g.Metric(t, "go_goroutines")
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", g.PID()))
	if err != nil {
		t.Fatal(err)
	}
	u.rss = number(t, residentOf, status)
	fds, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", g.PID()))
	if err != nil {
		t.Fatal(err)
	}
	u.fds = len(fds)
	return u
}

func number(t *testing.T, in *regexp.Regexp, text []byte) int {
	t.Helper()
	m := in.FindSubmatch(text)
	if m == nil {
		t.Fatalf("no %v in\n%s", in, text)
	}
	v, err := strconv.ParseFloat(string(bytes.TrimSpace(m[1])), 64)
	if err != nil {
		t.Fatal(err)
	}
	return int(v)
}

// peak measures memory until stop is called, which returns the peak in KiB.
func peak(t *testing.T, g *gate.Gate) (stop func() int) {
	end, done := make(chan struct{}), make(chan int)
	go func() {
		most := 0
		for {
			most = max(most, usageOf(t, g).rss)
			select {
			case <-end:
				done <- most
				return
			case <-time.After(50 * time.Millisecond):
			}
		}
	}()
	return func() int { close(end); return <-done }
}

// mustFit fails unless the memory of the Oncegate that attack starts grows by at most limit KiB.
// That Oncegate stands still while it collects garbage. So the collector is never late, however
// busy the machine is.
func mustFit(t *testing.T, limit int, attack func() (grown int)) {
	t.Helper()
	buildOnce() // the compiler would read GODEBUG too
	t.Setenv("GODEBUG", "gcstoptheworld=2")
	grown := attack()
	t.Logf("memory grew by %.1f MiB at most", float64(grown)/1024)
	if grown > limit {
		t.Errorf("memory may grow by %d MiB", limit>>10)
	}
}

func dial(t *testing.T, g *gate.Gate) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", g.Bootstrap())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// awaitEnd waits until Oncegate has ended the connections, and returns how long that took.
func awaitEnd(t *testing.T, conns ...net.Conn) time.Duration {
	t.Helper()
	began := time.Now()
	for _, conn := range conns {
		conn.SetReadDeadline(began.Add(wait.Limit))
		if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal("a connection stays open")
		}
	}
	return time.Since(began)
}

// served reports whether a new client gets an answer within 10 seconds.
func served(g *gate.Gate) bool {
	c, err := raw.Dial(g.Bootstrap(), 10*time.Second)
	if err != nil {
		return false
	}
	defer c.Close()
	_, err = c.Ask(kmsg.NewPtrApiVersionsRequest())
	return err == nil
}
