package defaults

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/clients"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

// stopAtEmptyBatches names the libraries whose tested version can't read a cleaned topic that has producer ids.
var stopAtEmptyBatches = []string{clients.KafkaJS.Name, clients.KafkaGo.Name, clients.RSKafka.Name}

// readCleanedTopics lets each consumer read cleaned topics straight from Kafka. They differ only in how they were written. Each
// library has topics of its own, since some name their group after the topic.
func readCleanedTopics(t *testing.T, cluster *kafka.Cluster, libraries []library) {
	ways := []struct {
		name      string
		bootstrap []string
		empty     int // batches
	}{
		{"twin", cluster.Bootstrap(), 0},
		{"through", []string{startWithLogin(t, cluster).Bootstrap()}, 0},
		{"ruled", []string{startWithLogin(t, cluster, "IDEMPOTENCY_KEYS=*-ruled header:id enforce").Bootstrap()}, smallValues},
		{"excepted", []string{startWithLogin(t, cluster, "STAMP_EXCEPT=*-excepted").Bootstrap()}, 0},
	}
	for _, l := range libraries {
		t.Run(l.Name, func(t *testing.T) {
			prefix := strings.NewReplacer("@", "", "/", "-").Replace(l.Name) + "-"
			for _, way := range ways {
				writeToBeCleaned(t, cluster, way.bootstrap, prefix+way.name)
			}
			for _, way := range ways {
				if empty := awaitCleaner(t, cluster, prefix+way.name); empty != way.empty {
					t.Fatalf("%s: the cleaner has left %d empty batches, not %d", way.name, empty, way.empty)
				}
				mustStop := way.empty > 0 && slices.Contains(stopAtEmptyBatches, l.Name)
				got, err := readCleaned(t, l, cluster, prefix+way.name, mustStop)
				switch {
				case !mustStop && (err != nil || !slices.Equal(got, cleanedOffsets())):
					t.Fatalf("%s: it reads the offsets %v, not %v: %v", way.name, got, cleanedOffsets(), err)
				case mustStop && (len(got) == 0 || slices.Max(got) != segmentRecords-1):
					t.Fatalf("%s: it is known to stop at the empty batches, but reads the offsets %v: %v", way.name, got, err)
				case mustStop:
					t.Logf("%s: as is known, it does not get past the empty batches; it has read %d messages: %.100v", way.name, len(got), err)
				}
			}
			version, err := l.Version(t.Context())
			must(t, err)
			checkManual(t, l.Name, version)
		})
	}
}

var errStuck = errors.New("it gets no further message")

// readCleaned returns the offsets that a consumer gets. One that is expected to stop gets less time at the empty batches.
func readCleaned(t *testing.T, l library, cluster *kafka.Cluster, topic string, mustStop bool) (offsets []int64, err error) {
	const stuckAfter = 10 * time.Second
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	silence := time.AfterFunc(grace, func() { cancel(errStuck) })
	defer silence.Stop()
	err = l.Consume(ctx, cluster.Bootstrap()[0], topic, len(cleanedOffsets()), func(_ int32, offset int64, _ []byte) {
		offsets = append(offsets, offset)
		if mustStop && len(offsets) == segmentRecords {
			silence.Reset(stuckAfter)
		} else {
			silence.Reset(grace)
		}
	})
	return offsets, errors.Join(context.Cause(ctx), err)
}

// failure is a row of the manual's table. worksIn is empty if no version is known to work.
type failure struct{ failsIn, worksIn string }

// manualFailures returns the manual's table of the consumers that fail, by library.
func manualFailures(t *testing.T) map[string]failure {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/limits.md")
	must(t, err)
	_, table, found := strings.Cut(string(page), "| library | fails in | works in | what happens |\n|---|---|---|---|\n")
	if !found {
		t.Fatal("the manual has no table of the consumers that fail")
	}
	table, _, _ = strings.Cut(table, "\n\n")
	rows := make(map[string]failure)
	for row := range strings.Lines(table) {
		cells := strings.Split(row, "|")
		rows[strings.TrimSpace(cells[1])] = failure{strings.TrimSpace(cells[2]), strings.TrimSpace(cells[3])}
	}
	return rows
}

// checkManual checks that a library's row, if it has one, names the tested version in the right column.
func checkManual(t *testing.T, name, version string) {
	t.Helper()
	row, isListed := manualFailures(t)[name]
	named := row.worksIn
	if slices.Contains(stopAtEmptyBatches, name) {
		named = row.failsIn
	}
	if isListed && named != version {
		t.Errorf("the tested version is %s, but the manual has %+v", version, row)
	}
}

// The manual names exactly the known failures as not mended. This holds also for libraries that run only with -full.
func TestManualHasTheKnownFailures(t *testing.T) {
	var unmended []string
	for name, row := range manualFailures(t) {
		if !slices.ContainsFunc(everyLibrary(), func(l library) bool { return l.Name == name }) {
			t.Errorf("the manual names %q, which is not tested", name)
		}
		if row.worksIn == "" {
			unmended = append(unmended, name)
		}
	}
	slices.Sort(unmended)
	if want := slices.Sorted(slices.Values(stopAtEmptyBatches)); !slices.Equal(unmended, want) {
		t.Errorf("the manual has no working version of %q, but %q are known to fail", unmended, want)
	}
}
