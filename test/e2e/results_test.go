package e2e

import (
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"sync"

	"github.com/oncegate/oncegate/internal/audit/referee"
	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/test/sheet"
)

var resultsFolder = flag.String("results", "", "write the results of producers without a producer id to this `folder`")

// results are the lines of the tables about plain producers, and about
// TestEqualMessages.
var results struct {
	mu            sync.Mutex
	lines, clicks [][]any
}

// noteClicks adds a line to the table about equal messages.
func noteClicks(library, way string, r *referee.Report) {
	results.mu.Lock()
	defer results.mu.Unlock()
	results.clicks = append(results.clicks, []any{library, way, r.Acked, r.Stored, r.Unbacked, r.Surplus})
}

// note adds a line to the table, unless the faults have missed.
func (r *run) note(struck string, report *referee.Report) {
	if len(r.misses) > 0 {
		return
	}
	var counts []string
	for _, plan := range []*faults.Plan{r.near, r.far} {
		if plan != nil && plan.Count() > 0 {
			counts = append(counts, plan.Counts())
		}
	}
	results.mu.Lock()
	defer results.mu.Unlock()
	results.lines = append(results.lines, []any{strings.Join(r.clients, ", "), struck, strings.Join(counts, "; "),
		report.Sent, report.Acked, report.TooMany(), report.Missing(), report.WrongOffset, report.UnknownOffset, report.Reordered})
}

// writeResults writes the tables at the end of all tests.
func writeResults(c string) error {
	if *resultsFolder == "" || len(results.lines) == 0 {
		return nil
	}
	faulty := sheet.New(fmt.Sprintf("`make stamp`, Apache Kafka %s, three brokers, three partitions. A record counts as stored when two replicas have it. Faults strike Produce requests. With \"lose-ack\" and \"reset-ack\", the broker stores the batch but the answer is lost. \"Cut-after\" and \"cut-before\" break the connection around the request. \"Delay-ack\" delays the answer for longer than most clients wait. Every fourth record is equal to others. \"Duplicated\" counts copies beyond the number of messages, and \"lost\" counts acknowledgements without their own copy. A success that has reached the client's machine, and that the client never reads, may lead to a duplicate; so may one that Oncegate was sending when it was killed. A control run goes directly to Kafka, with the same client and faults. The order is not judged, since a client without idempotence changes it itself. If fewer records were acknowledged than sent, the client gave up and got errors. The offset of a retry is unknown (−1) if its records are not next to each other in the log, since an answer has room for only one offset.", c),
		"client", "what is broken", "faults", "records", "acknowledged", "duplicated", "lost", "wrong offsets", "unknown offsets", "reordered")
	for _, row := range results.lines {
		faulty.Add(row...)
	}
	equal := sheet.New(fmt.Sprintf("`make stamp`, Apache Kafka %s. Sixteen workers each open a producer, send \"click\", close the producer, and start again. There are no faults, except that each process is killed once and started again. Messages that were on their way then may be stored without an acknowledgement.", c),
		"client", "way", "acknowledged", "stored", "acknowledged without their own copy", "copies beyond the messages sent")
	for _, row := range results.clicks {
		equal.Add(row...)
	}
	return errors.Join(faulty.Write(filepath.Join(*resultsFolder, "stamp.csv")), equal.Write(filepath.Join(*resultsFolder, "stamp-equal.csv")))
}
