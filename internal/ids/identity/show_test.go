package identity

import (
	"fmt"
	"testing"
)

func TestFieldsAreShownAsTheyWereWritten(t *testing.T) {
	t.Parallel()
	expect := func(registry *Registry, kind Kind, name string, value []byte, want string) {
		t.Helper()
		part, _ := Parse(kind.String() + ":" + name)
		r := Reader{Registry: registry, KeepsUnset: true}
		id, lack, err := r.Read(t.Context(), part, &Record{Value: value})
		if id == nil {
			t.Fatalf("%q: %v, %v", value, lack, err)
		}
		if got := Show(kind, id); got != want {
			t.Errorf("%q is shown as %s, want %s", value, got, want)
		}
	}
	for _, text := range []string{"true", "false", "12.50", "-1e3", `{"currency":"€ \"]","value":12.50}`, `[1,null,[],{},"",{"a":[true]}]`} {
		expect(nil, KindJSON, "a", []byte(`{"a":`+text+`}`), text)
	}
	decimal := func(scale int) string {
		return fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":9,"scale":%d}`, scale)
	}
	for _, c := range []struct{ schema, body, want string }{
		{decimal(2), "\x04\x04\xe2", "12.50"},
		{decimal(2), "\x02\xfb", "-0.05"},
		{decimal(2), "\x02\x00", "0.00"},
		{decimal(0), "\x04\x12\x67", "4711"},
		{decimal(1 << 30), "\x02\x01", "1e-1073741824"},
		{`["string",` + decimal(1) + `]`, "\x02\x02\x7d", "12.5"},
		{`"double"`, "\x71\x3d\x0a\xd7\xa3\xb0\x58\x40", "98.76"},
		{`"float"`, "\x1f\x85\xc5\x42", "98.76"},
		{`"boolean"`, "\x01", "true"},
		{`"string"`, "\x02\"", `"`},
		{`{"type":"long","logicalType":"timestamp-micros"}`, "\x0d", "-7"},
		{record("Money", field("value", decimal(2)), field("currency", `"string"`)), "\x04\x04\xe2\x06EUR", `{"currency":"EUR","value":12.50}`},
		{`{"type":"array","items":` + decimal(2) + `}`, "\x02\x00\x00", "[(0x with the scale 2)]"},
	} {
		expect(knowing(t, record("P", field("a", c.schema))), KindAvro, "a", prefixed(0, c.body), c.want)
	}
	for value, want := range map[string]string{
		"\x09\x71\x3d\x0a\xd7\xa3\xb0\x58\x40": "98.76",
		"\x0d\x1f\x85\xc5\x42":                 "98.76",
		"\x09\x67\x12\x00\x00\x00\x00\x00\x00": "4711",
		"\x0d\xfb\xff\xff\xff":                 "-5",
		"\x0a\x02hi":                           "hi", // it is a valid message, too
		"\x0a\x01a\x0a\x01b":                   `["a","b"]`,
		"\x0a\x07\x0a\x03EUR\x10\x0c":          `{1:"EUR",2:12}`,
	} {
		expect(nil, KindProtobuf, "1", []byte(value), want)
	}
}
