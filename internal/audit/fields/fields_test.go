package fields

import (
	"strings"
	"testing"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// recordTime is the timestamp of all records, in milliseconds.
const recordTime = 1_750_000_000_000

// tableOf returns a table with a row for each value.
func tableOf(t *testing.T, values ...string) *Table {
	t.Helper()
	var table Table
	var reader identity.Reader
	for _, value := range values {
		record := identity.Record{Value: []byte(value), Timestamp: recordTime}
		parts, err := reader.Candidates(t.Context(), &record)
		if err != nil {
			t.Fatal(err)
		}
		table.Add(&record, parts)
	}
	return &table
}

func TestShapes(t *testing.T) {
	for value, want := range map[string]Shape{
		`"3f2b8c1e-9d4a-4e7b-a1c5-6f0d2e8b7a94"`: Random,
		`"A-1041"`:                               Code,
		`1041`:                                   Integer,
		`"1041"`:                                 Integer,
		`"paid"`:                                 Word,
		`"2025-06-15T15:06:40Z"`:                 Time,
		`1750000000`:                             Time,
		`1750000000000000000`:                    Time,    // nanoseconds
		`1850000000000000000`:                    Integer, // a Snowflake id
		`9.99`:                                   Fraction,
		`"2025-06-15"`:                           Prose,
		`"ann@example.com"`:                      Prose,
		`true`:                                   Other,
	} {
		if got := tableOf(t, `{"a":`+value+`}`).Column("json:a").Shape(); got != want {
			t.Errorf("%s has shape %d, want %d", value, got, want)
		}
	}
}

func TestCompare(t *testing.T) {
	long := strings.Repeat("text ", 1000)
	for name, c := range map[string]struct {
		a, b string
		want Degree
	}{
		"nothing":                      {`{"n":1}`, `{"n":1}`, Equal},
		"a time":                       {`{"n":1,"sent_at":1750000000}`, `{"n":1,"sent_at":1750000009}`, InTimes},
		"a trace":                      {`{"n":1,"traceId":"a1"}`, `{"n":1,"traceId":"b2"}`, InTimes},
		"a field":                      {`{"n":1}`, `{"n":2}`, InMore},
		"an id that looks like a time": {`{"order_id":1750000000}`, `{"order_id":1750000009}`, InMore},
		"a time that only one has":     {`{"n":1}`, `{"n":1,"deleted_at":1750000000}`, InMore},
		"a time and a long text":       {`{"ts":1750000000,"body":"` + long + `a"}`, `{"ts":1750000009,"body":"` + long + `b"}`, InMore},
	} {
		table := tableOf(t, c.a, c.b)
		if got := table.Compare(&table.Rows[0], &table.Rows[1], Differences{}); got != c.want {
			t.Errorf("they differ in %s: degree %d, want %d", name, got, c.want)
		}
	}
}

// The name of a rare field may be content, such as the key of a map.
func TestRareFieldsAreNotNamed(t *testing.T) {
	table := tableOf(t, `{"n":1,"ann":1}`, `{"n":2,"bob":1}`)
	found := Differences{}
	table.Compare(&table.Rows[0], &table.Rows[1], found)
	if got := Some(found.Parts(InMore)); got != "json:n" {
		t.Errorf("they differ in %s, want json:n", got)
	}
}

func TestSteadyParts(t *testing.T) {
	for value, want := range map[string]string{
		`{"id":"a","sum":5,"created_at":1750000000}`:                             "json:sum",
		`{"id":"a","items":[{"n":1},{"n":2},{"n":3}],"meta":{"ts":17,"by":"x"}}`: "json:meta.by+json:items",
		`{"id":"a","a.b":{"c":1},"trace_id":"x","try":1}`:                        `json:a\.b`,
		`{"id":"a","ts":17}`: "",
	} {
		if got := tableOf(t, value, value).Steady([]string{"json:id"}, Differences{"json:try": InMore}); got != want {
			t.Errorf("%s: got %q, want %q", value, got, want)
		}
	}
}
