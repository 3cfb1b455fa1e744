package clients

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/oncegate/oncegate/test/docs"
	"github.com/oncegate/oncegate/test/kafka"
)

// result is the result of one cell. The results file has one in each line.
type result struct {
	Client     string `json:"client"`
	Version    string `json:"version"` // of the client
	Kafka      string `json:"kafka"`
	Idempotent bool   `json:"idempotent"`
	Codec      string `json:"codec"`
	Strike     string `json:"strike"`

	Faults   int    `json:"faults"`   // between client and Oncegate
	Consumed bool   `json:"consumed"` // see cell
	Trouble  string `json:"trouble,omitempty"`

	Sent         int64 `json:"sent"`
	Acked        int64 `json:"acked"`
	Duplicated   int64 `json:"duplicated"`
	Lost         int64 `json:"lost"`
	WrongOffset  int64 `json:"wrong_offset"`
	OffsetUntold int64 `json:"offset_untold"`
	Reordered    int64 `json:"reordered"`
}

// same reports whether two results are of the same cell.
func (r result) same(o result) bool {
	return r.Client == o.Client && r.Kafka == o.Kafka && r.Idempotent == o.Idempotent && r.Codec == o.Codec && r.Strike == o.Strike
}

// book holds the results of all cells.
type book struct {
	mu       sync.Mutex
	versions map[string]string // of the clients
	results  []result
}

// openBook reads the results of earlier runs, if there are any. A partial run replaces only
// its own results.
func openBook(t *testing.T) *book {
	t.Helper()
	b := &book{versions: make(map[string]string)}
	if *resultsFile == "" {
		return b
	}
	b.results = readResults(t, *resultsFile)
	return b
}

// readResults returns the results in a file, none if it is not there.
func readResults(t *testing.T, file string) (all []result) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	for lines := json.NewDecoder(bytes.NewReader(text)); lines.More(); {
		var r result
		if err := lines.Decode(&r); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		all = append(all, r)
	}
	return all
}

// note keeps the result of a cell.
//
// Each library runs without and with idempotence, once for each of the codecs none, gzip,
// snappy, lz4, zstd: 200 records go through Oncegate, which has a STATE_DIR, to a partition
// with three replicas. Every fourth record is equal to others, and without idempotence two
// producers share the client id and the partition. "Lost acks": on both hops, connections
// break around Produce requests, mostly so that the batch is stored but the answer is lost.
// Between Oncegate and a client without idempotence, the client closes the connection before
// the answer comes. "Sidecar restart": Oncegate is killed (SIGKILL) and started again in the
// middle; a success that has reached the client by then, and that it throws away, may lead to
// a duplicate. "Broker restart": the partition's leader is killed and started again. In both,
// every answer from the brokers is delayed by 30 ms, so that some are on their way. "Kafka
// without idempotence": answers get lost as in "lost acks", but Kafka gets no producer ids, so
// Oncegate checks the sequences itself (`UPSTREAM_IDEMPOTENCE=none`); with one codec. "Own
// login": answers get lost as in "lost acks", the client logs in to Kafka itself (SASL PLAIN),
// and Oncegate has no credentials; with three libraries and one codec. The "control" sends
// directly to Kafka, without idempotence and without compression, and suffers the same lost
// acks. "Consumed" counts the runs in which the library's own consumer read, through Oncegate,
// exactly the records that Kafka holds. "Unknown offsets" are acknowledgements with the offset
// −1: Oncegate knows that a batch is stored, but not at which offset (without idempotence,
// kcat never reports offsets). "Reordered" counts records that the library itself sent in
// another order: that happens if it retries without idempotence and has several requests in
// flight.
func (b *book) note(t *testing.T, kafka string, c *cell) {
	t.Helper()
	r := result{
		Client: c.library.Name, Version: b.versions[c.library.Name], Kafka: kafka, Idempotent: c.idempotent, Codec: c.codec, Strike: c.strike,
		Faults: c.faults, Consumed: c.consumed, Trouble: line(c.trouble),
		Sent: c.report.Sent, Acked: c.report.Acked, Duplicated: c.report.TooMany(), Lost: c.report.Missing(),
		WrongOffset: c.report.WrongOffset, OffsetUntold: c.report.UnknownOffset, Reordered: c.report.Reordered,
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.results = append(slices.DeleteFunc(b.results, r.same), r)
	if *resultsFile == "" {
		return
	}
	var text bytes.Buffer
	slices.SortStableFunc(b.results, func(a, b result) int {
		return cmp.Or(cmp.Compare(order(a.Client), order(b.Client)), cmp.Compare(a.Kafka, b.Kafka), cmp.Compare(a.Strike, b.Strike),
			cmp.Compare(yes(a.Idempotent), yes(b.Idempotent)), cmp.Compare(slices.Index(Codecs, a.Codec), slices.Index(Codecs, b.Codec)))
	})
	for _, r := range b.results {
		json.NewEncoder(&text).Encode(r)
	}
	if err := os.WriteFile(*resultsFile, text.Bytes(), 0o644); err != nil {
		t.Error(err)
	}
}

// order returns a client's position in the table.
func order(client string) int {
	return slices.IndexFunc(All, func(l Library) bool { return l.Name == client })
}

// totals are sums over cells.
type totals struct {
	result
	cells, consumed int
	troubles        []string // distinct errors
}

// sum adds up the cells that match.
func (b *book) sum(match func(result) bool) (s totals) {
	for _, r := range b.results {
		if !match(r) {
			continue
		}
		s.cells++
		s.Version = r.Version
		s.Faults += r.Faults
		s.Sent += r.Sent
		s.Acked += r.Acked
		s.Duplicated += r.Duplicated
		s.Lost += r.Lost
		s.WrongOffset += r.WrongOffset
		s.OffsetUntold += r.OffsetUntold
		s.Reordered += r.Reordered
		if r.Consumed {
			s.consumed++
		}
		if r.Trouble != "" && !slices.Contains(s.troubles, r.Trouble) {
			s.troubles = append(s.troubles, r.Trouble)
		}
	}
	return s
}

// of returns a function that matches a client's cells. An empty kafka or strike matches all
// of them, except controls.
func of(client, kafka string, idempotent bool, strike string) func(result) bool {
	return func(r result) bool {
		return r.Client == client && (kafka == "" || r.Kafka == kafka) && r.Idempotent == idempotent &&
			(r.Strike == strike || strike == "" && r.Strike != controlOfAll)
	}
}

// summary is the table of test/results/clients.txt: a row for each client, and below it
// what went wrong, if anything did.
func (b *book) summary() string {
	var rows, wrong strings.Builder
	for _, l := range All {
		plain, idempotent := b.sum(of(l.Name, "", false, "")), b.sum(of(l.Name, "", true, ""))
		if plain.cells == 0 {
			fmt.Fprintf(&wrong, "- %s was not tested\n", l.Name)
			continue
		}
		about := ""
		if l.About != "" {
			about = " (" + l.About + ")"
		}
		has := "can be switched on"
		switch {
		case l.NotIdempotent != "":
			has = "none"
		case l.Default:
			has = "on by default"
		}
		control := b.sum(of(l.Name, "", false, controlOfAll))
		fmt.Fprintf(&rows, "| %s%s | %s | %s | %d |\n", l.Name, about, plain.Version, has, control.Duplicated)
		for _, mode := range []struct {
			name string
			totals
		}{{"without idempotence", plain}, {"with idempotence", idempotent}} {
			if v := verdict(mode.totals); v != "" {
				fmt.Fprintf(&wrong, "- %s %s: %s\n", l.Name, mode.name, v)
			}
		}
	}
	all := b.sum(func(r result) bool { return r.Strike != controlOfAll })
	text := fmt.Sprintf("%d records were sent through Oncegate, and %d acknowledged.", all.Sent, all.Acked)
	if all.Duplicated == 0 && all.Lost == 0 {
		text += " Each acknowledged record was stored, and none twice."
	}
	control := b.sum(of(All[0].Name, "", false, controlOfAll))
	text += fmt.Sprintf("\n\n| client | version | has idempotence | extra copies after sending %d records, with neither idempotence nor Oncegate |\n|---|---|---|---|\n%s", control.Sent, rows.String())
	if wrong.Len() > 0 {
		text += "\nWhat went wrong:\n\n" + wrong.String()
	}
	return text
}

// verdict says what is wrong with the records of some cells, "" if nothing is.
func verdict(s totals) string {
	var wrong []string
	for _, bad := range []struct {
		n    int64
		what string
	}{{s.Sent - s.Acked, "not acknowledged"}, {s.Duplicated, "stored twice"}, {s.Lost, "lost"}, {s.WrongOffset, "with wrong offsets"}, {int64(s.cells - s.consumed), "runs not consumed"}} {
		if bad.n > 0 {
			wrong = append(wrong, fmt.Sprintf("%d %s", bad.n, bad.what))
		}
	}
	if len(s.troubles) > 0 { // their texts are in the results
		wrong = append(wrong, "errors in the client's output")
	}
	return strings.Join(wrong, ", ")
}

func yes(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// line shortens a text so that it fits into a table.
func line(text string) string {
	text = strings.Join(strings.Fields(strings.ReplaceAll(text, "|", "\\|")), " ")
	if len(text) > 200 {
		text = text[:200] + "…"
	}
	return text
}

// The summary is that of the results, and the manual names the Kafka versions. TestMatrix, which
// renews the results, runs before.
func TestClientsAreDocumented(t *testing.T) {
	b := &book{results: readResults(t, "../results/clients.jsonl")}
	docs.Check(t, "../results/clients.txt", "<!-- clients -->\n", "<!-- /clients -->", b.summary(), *update, "go test ./test/clients -run Documented -update")
	page, err := os.ReadFile("../../docs/dev/testing.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range []string{kafka.V40, kafka.V44} {
		if !strings.Contains(string(page), "\n| "+v+" | ") {
			t.Errorf("docs/dev/testing.md does not say that Kafka %s is tested", v)
		}
	}
}
