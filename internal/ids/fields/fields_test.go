package fields

import (
	"fmt"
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
		parts, omitted, err := reader.List(t.Context(), &record, identity.ForIDs)
		if err != nil {
			t.Fatal(err)
		}
		table.Add(&record, parts, omitted...)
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
		if got, err := tableOf(t, value, value).Steady([]string{"json:id"}, Differences{"json:try": InMore, "json:created_at": InTimes, "json:meta.ts": InTimes, "json:ts": InTimes}); got != want || err != nil {
			t.Errorf("%s: got %q, want %q", value, got, want)
		}
	}
}

func TestSteadyDropsNoField(t *testing.T) {
	var wide string
	for n := range identity.MaxParts {
		wide += fmt.Sprintf(`"f%d":1,`, n)
	}
	item := `{"sku":1,"ts":1750000000}`
	for fields, want := range map[string]string{
		wide + `"total":5`: "more fields than the 16",
		`"items":[` + item + `,` + item + `,` + item + `]`:    "all that is in json:items",
		`"a":1,"note":"` + strings.Repeat("long ", 500) + `"`: "json:a+json:note",
		`"items":[` + item + `]`:                              "all that is in json:items",
		`"execute_at":1750000000,"lines":[` + item + `]`:      "json:execute_at+json:lines",
		`"a":1,"coupon":null,"refunds":[]`:                    "json:a+json:coupon+json:refunds",
	} {
		value := `{"id":"a","ts":1750000000,` + fields + `}`
		got, err := tableOf(t, value, value).Steady([]string{"json:id"}, Differences{"json:ts": InTimes, "json:items.0.ts": InTimes})
		if got != want && (got != "" || !strings.Contains(fmt.Sprint(err), want)) {
			t.Errorf("%.80s: got %q and %v, want %q", value, got, err, want)
		}
	}
	got, _ := tableOf(t, `{"id":"a","n":1}`, `{"id":"b","n":1,"gift":{"ann":1}}`).Steady([]string{"json:id"}, nil)
	if got != "json:n+json:gift" {
		t.Errorf("with a rare field: got %q", got)
	}
}

func TestATableNamesRareHeadersAndParents(t *testing.T) {
	var table Table
	for _, r := range []*identity.Record{recordOf(`{"by":{"ann":1}}`), recordOf(`{"by":{"bob":1}} | x-replay=yes`)} {
		parts, _ := new(identity.Reader).Candidates(t.Context(), r)
		table.Add(r, parts)
	}
	found := Differences{}
	table.Compare(&table.Rows[0], &table.Rows[1], found)
	if got := Some(found.Parts(InMore)); got != "header:x-replay, json:by" {
		t.Errorf("they differ in %s", got)
	}
}

func TestAnAddressIsNoCommonPart(t *testing.T) {
	var common Common
	parts, _ := new(identity.Reader).Candidates(t.Context(), recordOf(`{"n":1,"by":{"ann@shop":1}}`))
	common.Add(parts)
	if got := Some(common.Parts()); got != "json:n" {
		t.Errorf("the records have %s", got)
	}
}

func TestABusyAccountIsNoCommonPart(t *testing.T) {
	var common Common
	for n := range 30 {
		parts, _ := new(identity.Reader).Candidates(t.Context(), recordOf(fmt.Sprintf(`{"sha256":1,"by":{"DE8937%d":1}}`, n%3)))
		common.Add(parts)
	}
	if got := Some(common.Parts()); got != "json:sha256" {
		t.Errorf("the records have %s", got)
	}
}

// A value for compare= is whole, or there is none.
func TestSteadyByACensus(t *testing.T) {
	const (
		withNull    = `{"id":1,"row":{"before":null,"sum":5,"sent_at":"2026-01-01T10:00:0%dZ"}}`
		withDueDate = `{"id":1,"sum":5,"dates":{"due_at":"2026-02-01T10:00:00Z","sent_at":"2026-01-01T10:00:0%dZ"}}`
	)
	for _, c := range []struct {
		format  string
		counted byte
		want    string
	}{
		{withNull, minCommon, "json:row.sum+json:row.before"},
		{withDueDate, minCommon, "json:sum+json:dates.due_at"},
		{withDueDate, 1, ""},
	} {
		table := Table{Census: new(Census)}
		for id := range c.counted {
			table.Census.Add([]byte{id}, outlineOf(t, fmt.Sprintf(c.format, 0)))
		}
		for second := range 2 {
			r := recordOf(fmt.Sprintf(c.format, second))
			parts, omitted, _ := new(identity.Reader).List(t.Context(), r, identity.ForIDs)
			table.Add(r, parts, omitted...)
		}
		found := make(Differences)
		table.Compare(&table.Rows[0], &table.Rows[1], found)
		if got, err := table.Steady([]string{"json:id"}, found); got != c.want {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}
