package defaults

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/clients"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

var (
	full = flag.Bool("full", false, "run all libraries and situations, each more often, and compare order and waits too")
	only = flag.String("only", "", "run these libraries, separated by commas")
)

var binary string

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(gate.Main(m, &binary))
}

// library is a client library, and what its defaults mean for the tests.
type library struct {
	clients.Library
	habits
	short bool // it runs without -full, too
	// backlog is the number of messages in its backlog. Kafka alone takes them well before the
	// library's own deadlines.
	backlog int
}

func allLibraries() []library {
	return []library{
		// Both have the same client id, so they share a quota. A message may wait for 120 s.
		{Library: clients.Java39, short: true, backlog: 5000},
		{Library: clients.Java, backlog: 5000},
		{Library: clients.OldJava, backlog: 5000, reorders: true, leaderOnly: true}, // it is not idempotent
		// A request may take 60 s, and the backlog lasts longer; see rdkafkaQuota.
		{Library: clients.Librdkafka, short: true, backlog: 12000 * times(2), reorders: true},
		{Library: clients.Sarama, short: true, backlog: 8000, reorders: true, impatient: true, leaderOnly: true},
		{Library: clients.KafkaGo, short: true, backlog: 3500, reorders: true, impatient: true, noAcks: true},
		{Library: clients.FranzGo, backlog: 8000},
		{Library: clients.KafkaJS, backlog: 3500, reorders: true, impatient: true},
	}
}

// chosen returns the libraries of this run, installed.
func chosen(t *testing.T) []library {
	t.Helper()
	return chosenOf(t, allLibraries())
}

func chosenOf(t *testing.T, libraries []library) (some []library) {
	t.Helper()
	some = slices.DeleteFunc(slices.Clone(libraries), func(l library) bool { return !l.short && !*full })
	if *only != "" {
		some = nil
		for name := range strings.SplitSeq(*only, ",") {
			i := slices.IndexFunc(libraries, func(l library) bool { return l.Name == name })
			if i < 0 {
				t.Fatalf("-only: there is no library %q", name)
			}
			some = append(some, libraries[i])
		}
	}
	for _, l := range some {
		kafka.RequireTools(t, l.Missing())
		_, err := l.Installed()
		must(t, err)
	}
	return some
}

// times returns its argument with -full, and else 1.
func times(withFull int) int {
	if *full {
		return withFull
	}
	return 1
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// onlyInFull skips a test that judges by time, or takes long.
func onlyInFull(t *testing.T) {
	t.Helper()
	if !*full {
		t.Skip("it runs only with -full")
	}
}
