package kafka

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// Available returns an error that lists everything that is missing on this machine to run
// Kafka.
func Available() error {
	errs := []error{Tool("java"), Tool("mvn")}
	if l, err := net.Listen("tcp", FaultyHost+":0"); err != nil {
		errs = append(errs, fmt.Errorf("no loopback address %s (macOS: sudo ifconfig lo0 alias %s): %w", FaultyHost, FaultyHost, err))
	} else {
		l.Close()
	}
	return errors.Join(errs...)
}

// Tool returns an error if a program isn't installed.
func Tool(name string) error {
	_, err := exec.LookPath(name)
	return err
}

// Require ends the test if Kafka can't run on this machine; see RequireTools.
func Require(tb testing.TB) {
	tb.Helper()
	RequireTools(tb, Available())
}

// RequireTools ends the test if missing is not nil. With CI=true, the test fails.
// Otherwise it is skipped, in a way that is hard to overlook: a line is written to
// standard error and, if NOT_RUN_FILE is set, to that file; Main adds a summary.
func RequireTools(tb testing.TB, missing error) {
	tb.Helper()
	if missing == nil {
		return
	}
	message := fmt.Sprintf("NOT RUN: %s: %s", tb.Name(), strings.ReplaceAll(missing.Error(), "\n", "; "))
	if os.Getenv("CI") == "true" {
		tb.Fatal(message)
	}
	noteNotRun(message)
	tb.Skip(message)
}

var notRun struct {
	sync.Mutex
	tests int
	last  string
}

func noteNotRun(message string) {
	notRun.Lock()
	defer notRun.Unlock()
	notRun.tests++
	notRun.last = message
	fmt.Fprintf(os.Stderr, "\n*** %s\n\n", message)
	if path := os.Getenv("NOT_RUN_FILE"); path != "" {
		if err := appendLine(path, message); err != nil {
			fmt.Fprintf(os.Stderr, "*** NOT_RUN_FILE: %v\n", err)
		}
	}
}

func appendLine(path, line string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, line)
	return errors.Join(err, f.Close())
}

// Main runs a package's tests, closes the shared clusters and prints how many tests were
// not run. It returns the exit code. The package's TestMain must call it.
func Main(m *testing.M) int {
	code := m.Run()
	closeShared()
	if notRun.tests > 0 {
		summary := fmt.Sprintf("*** %s: %d tests were NOT RUN; the last one: %s", filepath.Base(os.Args[0]), notRun.tests, notRun.last)
		fmt.Fprintf(os.Stderr, "\n%s\n\n", summary)
		// go test doesn't show the output of packages that pass. So write the summary
		// directly to the terminal, if there is one.
		appendLine("/dev/tty", summary)
	}
	return code
}
