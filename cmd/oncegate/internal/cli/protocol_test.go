package cli

import (
	"flag"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/docs"
)

var update = flag.Bool("update", false, "rewrite the expected output in testdata")

// The table that the documentation links to is what the command prints.
func TestProtocolDocs(t *testing.T) {
	t.Parallel()
	docs.CheckFile(t, "testdata/protocol.txt", protocolTable(), *update,
		"go test ./cmd/oncegate/internal/cli -run ProtocolDocs -update")
}

// The command prints one line for each api key.
func TestProtocolCommand(t *testing.T) {
	t.Parallel()
	var stdout, stderr strings.Builder
	if code := clitest.Run(t, []string{"protocol"}, &stdout, &stderr); code != 0 || stderr.Len() > 0 {
		t.Fatalf("code %d\n%s", code, stderr.String())
	}
	keys := 0
	for key := range int16(kmsg.MaxKey + 1) {
		if kmsg.RequestForKey(key) != nil {
			keys++
		}
	}
	if lines := strings.Count(stdout.String(), "\n"); lines != keys+2 { // the head, and all other keys
		t.Errorf("%d lines for %d api keys", lines, keys)
	}
	for _, want := range []string{
		"\n0 Produce always deduplicated 3..13 upstream's 13 NodeEndpoints from v10\n",
		"\n1 Fetch always streamed - upstream's 15 NodeEndpoints from v16 (rewritten, but not offered)\n",
		"\n19 CreateTopics named passed - upstream's upstream's -\n",
		"\n72 PushTelemetry always passed - upstream's upstream's -\n",
		"\nother - never passed - upstream's upstream's -\n",
	} {
		if got := collapse(stdout.String()); !strings.Contains(got, want) {
			t.Errorf("no line %q in\n%s", want, got)
		}
	}
}

// collapse replaces each run of spaces by one space.
func collapse(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		b.WriteString(strings.Join(strings.Fields(line), " ") + "\n")
	}
	return b.String()
}

// The usage lists each command once.
func TestUsage(t *testing.T) {
	t.Parallel()
	seen := make(map[string]bool)
	for line := range strings.Lines(usage) {
		words := strings.Fields(line)
		if len(words) < 3 || !strings.HasPrefix(line, "  oncegate ") || strings.HasPrefix(line, "  oncegate  ") {
			continue
		}
		command, _, _ := strings.Cut(strings.TrimSpace(line), "  ") // it may have two words, as check kafka has
		if seen[command] {
			t.Errorf("%s is told twice", command)
		}
		seen[command] = true
	}
	if len(seen) < 7 {
		t.Errorf("only %d commands: %v", len(seen), seen)
	}
	var stdout, stderr strings.Builder
	if code := clitest.Run(t, []string{"nonsense"}, &stdout, &stderr); code != 2 || !strings.Contains(stderr.String(), usage) {
		t.Errorf("an unknown command: code %d\n%s", code, stderr.String())
	}
}

// Wrong arguments cause a clear error. Asking for help is no error.
func TestArguments(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"check -h", 0, "oncegate check "},
		{"config --help", 0, "oncegate config "},
		{"config me", 2, `oncegate config takes no arguments, but got "me"`},
		{"check me", 2, `unknown argument "me"`},
		{"check kafka me", 2, `unknown argument "me"`},
		{"check --json", 2, "--json needs kafka before it"},
		{"check kafka -h", 0, "-json"},
		{"demo json", 2, `"json" is not a flag; flags begin with --`},
	} {
		var out strings.Builder
		if code := clitest.Run(t, strings.Fields(c.args), &out, &out); code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: code %d\n%s", c.args, code, out.String())
		}
	}
}

// The settings are listed even if there are errors in them.
func TestConfigWithErrors(t *testing.T) {
	t.Parallel()
	clitest.Set(t, "UPSTREAM_BROKERS=")
	clitest.Set(t, "UPSTREAM_BROKER=kafka:9092")
	clitest.Set(t, "LOG_LEVEL=loud")
	var stdout, stderr strings.Builder
	if code := clitest.Run(t, []string{"config"}, &stdout, &stderr); code != 2 {
		t.Errorf("code %d", code)
	}
	if got := collapse(stdout.String()); !strings.Contains(got, "UPSTREAM_BROKERS default (not set)\n") || !strings.Contains(got, "LOG_LEVEL environment loud\n") {
		t.Errorf("listed is\n%s", got)
	}
	for _, want := range []string{"did you mean UPSTREAM_BROKERS?", "UPSTREAM_BROKERS is not set", `LOG_LEVEL="loud" can't be used`} {
		if !strings.Contains(stderr.String(), want) {
			t.Errorf("no %q in\n%s", want, stderr.String())
		}
	}
}

// If a port is taken, the error names the setting that changes it.
func TestTakenPorts(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for _, name := range []string{"LISTEN_ADDRESS", "ADMIN_ADDRESS"} {
		t.Run(name, func(t *testing.T) {
			clitest.Set(t, "UPSTREAM_BROKERS=127.0.0.1:1")
			clitest.Set(t, "LISTEN_ADDRESS=127.0.0.1:0")
			clitest.Set(t, "BROKER_LISTEN_BASE=9093")
			clitest.Set(t, "ADMIN_ADDRESS=127.0.0.1:0")
			clitest.Set(t, name+"="+taken.Addr().String())
			var log strings.Builder
			if code := Run(t.Context(), clitest.Environ(t), nil, io.Discard, &log); code != 1 || !strings.Contains(log.String(), "free the port, or set "+name+" to another") {
				t.Errorf("code %d\n%s", code, log.String())
			}
		})
	}
}
