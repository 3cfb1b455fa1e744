package export

import (
	"encoding/csv"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/scan"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

// listOf returns the list with one duplicate. It is at offset 7, and the offset of its first copy is not known.
func listOf(t *testing.T, o Options, e *audit.Entry) string {
	t.Helper()
	var out strings.Builder
	o.Topic = "orders"
	w, err := NewWriter(&out, o)
	if err != nil {
		t.Fatal(err)
	}
	d := scan.Duplicate{Kind: scan.DuplicateByID, Place: audit.Place{Offset: 7}, First: audit.Place{Offset: -1}, FirstTime: -1}
	if err := w.Write(t.Context(), &d, e); err != nil {
		t.Fatal(err)
	}
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestWhatIsNotKnownIsNull(t *testing.T) {
	const want = `{"topic":"orders","by":"id","id":null,"record_key":null,"time":null,"partition":0,"offset":7,` +
		`"first_time":null,"first_partition":0,"first_offset":null}` + "\n"
	if got := listOf(t, Options{IDHeader: "id"}, nil); got != want {
		t.Errorf("a record that is gone is written as %s", got)
	}
}

func TestContentIsWrittenOnlyOnRequest(t *testing.T) {
	id, err := identity.Parse("header:shop+json:order")
	if err != nil {
		t.Fatal(err)
	}
	e := &audit.Entry{Value: []byte(`{"order":41,"card":"secret"}`), Headers: []audit.Header{{Key: "shop", Value: []byte("north")}}}
	for _, o := range []Options{{}, {CSV: true}, {Content: true}, {CSV: true, Content: true}} {
		o.Identity = id
		got := listOf(t, o, e)
		if !strings.Contains(got, `"north+41"`) || strings.Contains(got, "secret") != o.Content {
			t.Errorf("CSV %v, content %v: %s", o.CSV, o.Content, got)
		}
	}
}

// A spreadsheet must neither run a cell nor rewrite it.
func TestCellsStayText(t *testing.T) {
	for _, c := range [][2]string{
		{"=1+1", "'=1+1"}, {"+49 30", "'+49 30"}, {"-2", "'-2"}, {"@SUM(A1)", "'@SUM(A1)"}, {"\t=1", "'\t'=1"}, {"'a", "''a"},
		{"007", "'007"}, {"1234567890123456789", "'1234567890123456789"}, {"1-2", "'1-2"}, {"12E3", "'12E3"}, {"MAR1", "'MAR1"}, {"true", "'true"},
		{"a;=1+1;b", "a;'=1+1;b"}, {"a\t@b", "a\t'@b"}, {"a\n-1", "a\n'-1"}, {`a;" =1`, `a;" '=1`}, {"a;'b", "a;''b"},
		{"42", "42"}, {"5f0e-77", "5f0e-77"}, {"a,\"b\"\n;ü", "a,\"b\"\n;ü"},
		{"\x1b[2J", "base64:G1sySg=="}, {"\xff", "base64:/w=="}, {"base64:", "base64:YmFzZTY0Og=="},
	} {
		text, want := []byte(c[0]), c[1]
		e := &audit.Entry{Key: text, Value: text, Headers: []audit.Header{{Key: "id", Value: text}}}
		list := listOf(t, Options{CSV: true, Content: true, IDHeader: "id"}, e)
		rows, err := csv.NewReader(strings.NewReader(list)).ReadAll()
		if err != nil || len(rows) != 2 {
			t.Fatalf("%v: %q", err, rows)
		}
		if row := rows[1]; row[2] != want || row[3] != want || row[10] != want {
			t.Errorf("%q is written as %q", text, row)
		}
	}
}
