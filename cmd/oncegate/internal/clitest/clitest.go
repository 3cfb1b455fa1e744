// Package clitest runs the commands of oncegate in tests, with embedded brokers. Each test has an environment of its own.
package clitest

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"math"
	"os/exec"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/setup"
	"github.com/oncegate/oncegate/internal/audit/scan"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// Command is cli.Run. This package can't import it, since the tests inside package cli use this one.
type Command func(ctx context.Context, env config.Environ, args []string, stdout, stderr io.Writer) int

var command Command

// Main runs a package's tests, and returns the exit code. The package's TestMain must call it, with cli.Run.
func Main(m *testing.M, run Command) int {
	command = run
	// Under one audit's limit, the garbage collector would run all the time for the other tests.
	setup.SetMemoryLimit = func(int64) int64 { return math.MaxInt64 }
	return kafka.Main(m)
}

// Run runs a command in the test's environment, and returns its exit code.
func Run(t *testing.T, args []string, stdout, stderr io.Writer) int {
	return command(t.Context(), Environ(t), args, stdout, stderr)
}

// Expect runs a command line as a shell splits it. The output must have the texts in their order, and none of those
// that begin with !.
func Expect(t *testing.T, line string, code int, texts ...string) string {
	t.Helper()
	words, err := exec.Command("sh", "-c", `printf '%s\0' `+strings.TrimPrefix(line, "oncegate ")).Output()
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	var out strings.Builder
	got := Run(t, strings.Split(strings.TrimSuffix(string(words), "\x00"), "\x00"), &out, &out)
	rest, isRight := out.String(), got == code
	for _, text := range texts {
		if unwanted, ok := strings.CutPrefix(text, "!"); ok {
			isRight = isRight && !strings.Contains(out.String(), unwanted)
			continue
		}
		var found bool
		_, rest, found = strings.Cut(rest, text)
		isRight = isRight && found
	}
	if !isRight {
		t.Errorf("%s: exit code %d; want %d and %q:\n%s", line, got, code, texts, &out)
	}
	if unsafe := UnsafeAdvice(out.String(), false); unsafe != nil && !strings.Contains(line, "--json") {
		t.Errorf("%s advises %q", line, unsafe)
	}
	return out.String()
}

// Outcome is the result of a command.
type Outcome struct {
	Code           int
	Stdout, Stderr string
}

// Audit runs oncegate audit.
func Audit(t *testing.T, args ...string) Outcome {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), wait.Limit)
	defer cancel()
	var stdout, stderr bytes.Buffer
	code := command(ctx, Environ(t), append([]string{"audit"}, args...), &stdout, &stderr)
	return Outcome{code, stdout.String(), stderr.String()}
}

// AuditJSON returns what oncegate audit finds in a topic.
func AuditJSON(t *testing.T, broker, topic string, args ...string) (r scan.Result) {
	t.Helper()
	run := Audit(t, append([]string{"--brokers", broker, "--topic", topic, "--json"}, args...)...)
	if err := json.Unmarshal([]byte(run.Stdout), &r); err != nil {
		t.Fatalf("%v: %v\n%s", args, err, run.Stderr)
	}
	return r
}

// ExpectRecords checks how many records a topic has.
func ExpectRecords(t *testing.T, broker, topic string, want int64) {
	t.Helper()
	if got := AuditJSON(t, broker, topic).Records; got != want {
		t.Errorf("%s has %d records, want %d", topic, got, want)
	}
}
