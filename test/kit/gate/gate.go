// Package gate runs Oncegate's own binary for tests.
package gate

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/process"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// BrokerPorts is the number of ports for the brokers' listeners. The brokers' ids start at 1.
const BrokerPorts = 5

// Gate is an Oncegate process that keeps its ports over restarts.
type Gate struct {
	*process.Process
	Port  int    // of the bootstrap listener; broker n is at Port+1+n
	Admin string // address of the admin server

	binary, log string
	env         []string
}

// Start runs a binary in front of upstream until the test ends. It advertises the host
// advertise to clients.
func Start(t testing.TB, binary string, upstream []string, advertise string, env ...string) *Gate {
	t.Helper()
	g := Launch(t, binary, upstream, advertise, env...)
	g.awaitReady(t)
	return g
}

// Launch is like Start, but doesn't wait until the process is ready.
func Launch(t testing.TB, binary string, upstream []string, advertise string, env ...string) *Gate {
	t.Helper()
	first, err := kafka.FreePorts(BrokerPorts + 2)
	if err != nil {
		t.Fatal(err)
	}
	g := &Gate{binary: binary, Port: first, Admin: fmt.Sprintf("127.0.0.1:%d", first+BrokerPorts+1), log: filepath.Join(t.TempDir(), "oncegate.log")}
	g.env = append([]string{
		"UPSTREAM_BROKERS=" + strings.Join(upstream, ","),
		fmt.Sprintf("LISTEN_ADDRESS=127.0.0.1:%d", first),
		fmt.Sprintf("BROKER_LISTEN_BASE=%d", first+1),
		fmt.Sprintf("BROKER_LISTEN_COUNT=%d", BrokerPorts),
		"ADVERTISED_HOST=" + advertise,
		"ADMIN_ADDRESS=" + g.Admin,
		"XDG_STATE_HOME=" + t.TempDir(),
		"LOG_FORMAT=console", "LOG_LEVEL=debug",
	}, env...)
	t.Cleanup(func() { g.end(t) })
	g.launch(t)
	return g
}

// Restart runs the process, which must not be running, and waits until it is
// ready.
func (g *Gate) Restart(t testing.TB) {
	t.Helper()
	g.launch(t)
	g.awaitReady(t)
}

func (g *Gate) launch(t testing.TB) {
	t.Helper()
	log, err := os.OpenFile(g.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command(g.binary)
	cmd.Env = append(os.Environ(), g.env...)
	cmd.Stdout, cmd.Stderr = log, log
	g.Process, err = process.Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
}

func (g *Gate) awaitReady(t testing.TB) {
	t.Helper()
	wait.Until(t, "oncegate is ready", func() bool {
		r, err := http.Get("http://" + g.Admin + "/readyz")
		if err != nil {
			return false
		}
		defer r.Body.Close()
		io.Copy(io.Discard, r.Body)
		return r.StatusCode == http.StatusOK
	})
}

// end shuts the process down normally, and checks its log for races and panics.
func (g *Gate) end(t testing.TB) {
	if g.Process == nil {
		return
	}
	if !g.Running() {
		t.Errorf("oncegate has ended before the test: %v", g.Err())
	} else if !g.Terminate(30 * time.Second) {
		g.Kill()
		t.Error("oncegate does not end after SIGTERM")
	} else if g.Err() != nil {
		t.Errorf("oncegate ends with %v after SIGTERM", g.Err())
	}
	text, err := os.ReadFile(g.log)
	if err != nil {
		t.Error(err)
	}
	for _, bad := range []string{"DATA RACE", "panic:", "fatal error:"} {
		if at := bytes.Index(text, []byte(bad)); at >= 0 {
			t.Errorf("oncegate's log holds %q:\n%s", bad, text[at:min(len(text), at+8000)])
		}
	}
	if t.Failed() {
		t.Logf("the end of oncegate's log:\n%s", text[max(0, len(text)-8000):])
	}
}

// Bootstrap returns the bootstrap address for clients without a fault proxy.
func (g *Gate) Bootstrap() string { return fmt.Sprintf("127.0.0.1:%d", g.Port) }

// Page returns the text of a page of the admin server, such as /readyz.
func (g *Gate) Page(t testing.TB, path string) string {
	t.Helper()
	text, err := g.page(path, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func (g *Gate) page(path string, timeout time.Duration) ([]byte, error) {
	client := http.Client{Timeout: timeout}
	r, err := client.Get("http://" + g.Admin + path)
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	return io.ReadAll(r.Body)
}

// Metric reads one of the process's metrics.
func (g *Gate) Metric(t testing.TB, name string) int {
	t.Helper()
	v, err := g.metric(name, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// Goroutines returns the number of the process's goroutines, or 0 if the process doesn't
// answer in time, for example while it is paused.
func (g *Gate) Goroutines(timeout time.Duration) int {
	n, _ := g.metric("go_goroutines", timeout)
	return n
}

func (g *Gate) metric(name string, timeout time.Duration) (int, error) {
	text, err := g.page("/metrics", timeout)
	if err != nil {
		return 0, err
	}
	m := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(name) + ` (\S+)$`).FindSubmatch(text)
	if m == nil {
		return 0, fmt.Errorf("no metric %s in\n%s", name, text)
	}
	v, err := strconv.ParseFloat(string(m[1]), 64)
	return int(v), err
}

// Build compiles the binary, with flags for go build, into a new folder. If ONCEGATE_TEST_BINARY has an
// absolute path, it returns that instead. So the long suites get the binary as it is released.
func Build(flags ...string) (binary string, remove func(), err error) {
	if given := os.Getenv("ONCEGATE_TEST_BINARY"); given != "" {
		_, err := os.Stat(given)
		return given, func() {}, err
	}
	dir, err := os.MkdirTemp("", "oncegate-binary-")
	if err != nil {
		return "", nil, err
	}
	binary = filepath.Join(dir, "oncegate")
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Minute)
	defer cancel()
	// Without debug information, it is linked sooner.
	args := append([]string{"build", "-ldflags=-w", "-o", binary}, flags...)
	if out, err := exec.CommandContext(ctx, "go", append(args, "github.com/oncegate/oncegate/cmd/oncegate")...).CombinedOutput(); err != nil {
		return "", nil, fmt.Errorf("building oncegate: %w\n%s", err, out)
	}
	return binary, func() { os.RemoveAll(dir) }, nil
}

// Main runs a package's tests on real Kafka and returns the exit code. Before that, it builds
// Oncegate's binary, with flags for go build, and stores its path in binary.
func Main(m *testing.M, binary *string, flags ...string) int {
	built, remove, err := Build(flags...)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer remove()
	*binary = built
	return kafka.Main(m)
}

// Log returns everything that the process has logged so far, also before restarts.
func (g *Gate) Log(t testing.TB) string {
	t.Helper()
	text, err := os.ReadFile(g.log)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
