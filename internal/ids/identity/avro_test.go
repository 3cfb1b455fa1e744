package identity

import (
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/avro"
	"pgregory.net/rapid"
)

// knowing returns a Registry that has no server, and knows these schemas. Their ids count from 1.
func knowing(t fataler, schemas ...string) *Registry {
	t.Helper()
	r := &Registry{entries: make(map[schemaID]*entry), servers: []*server{{}}}
	for i, text := range schemas {
		schema, err := new(avroCompiler).add(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		r.entries[schemaID{number: uint32(i + 1)}] = &entry{got: loaded{schema: schema}, bytes: entryBytes}
	}
	return r
}

// prefixed returns a value with the id of the schema that has this index.
func prefixed(schema int, body string) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(schema+1)), body...)
}

func record(name string, fields ...string) string {
	return `{"type":"record","name":"` + name + `","fields":[` + strings.Join(fields, ",") + `]}`
}

func field(name, of string) string { return `{"name":"` + name + `","type":` + of + `}` }

func TestAvroIDsWhileSchemasEvolve(t *testing.T) {
	t.Parallel()
	var schemas []string
	with := func(body string, fields ...string) Record {
		schemas = append(schemas, record("my-shop.Order", fields...))
		return Record{Value: prefixed(len(schemas)-1, body)}
	}
	id := func(of, body string) Record { return with(body, field("id", of)) }
	decimal := func(scale int) string {
		return fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":9,"scale":%d}`, scale)
	}
	a, b, optional := field("a", `"int"`), field("b", `"string"`), `{"name":"c","type":["null","int"],"default":null}`
	twins := "[" + record("A", a) + "," + record("B", a) + "]"
	longs := `{"type":"array","items":"long"}`
	all := [][]Record{
		{
			id(`"int"`, "\x0e"), id(`"long"`, "\x0e"), id(`"long"`, "\x8e\x00"), id(`"float"`, "\x00\x00\xe0\x40"), id(`"double"`, "\x00\x00\x00\x00\x00\x00\x1c\x40"),
			id(`["null","long"]`, "\x02\x0e"), id(`["int","string","null"]`, "\x00\x0e"), id(`{"type":"long","logicalType":"timestamp-millis"}`, "\x0e"),
			with("\x02\x0e\x02x", a, field("id", `"long"`), b),
			with("\x0e", `{"name":"order_id","aliases":["id"],"type":"long"}`),
			with("\x02\x0e", `{"name":"other","aliases":["id"],"type":"long"}`, field("id", `"long"`)),
		},
		{id(`"long"`, "\x0d")}, {id(`"long"`, "\x00")}, {id(`"boolean"`, "\x00")}, {id(`"boolean"`, "\x01")},
		{id(`{"type":"long","logicalType":"timestamp-micros"}`, "\x0e")}, {id(`{"type":"long","logicalType":"timestamp-nanos"}`, "\x0e")},
		{id(`"long"`, "\x80\x80\x80\x80\x80\x80\x80\x20")}, {id(`"long"`, "\x82\x80\x80\x80\x80\x80\x80\x20")}, {id(`"double"`, "\x00\x00\x00\x00\x00\x00\x40\x43")}, // 2^53, and one more
		{id(`"float"`, "\x00\x00\x00\x3f"), id(`"double"`, "\x00\x00\x00\x00\x00\x00\xe0\x3f")},
		{
			id(`"string"`, "\x02A"), id(`"bytes"`, "\x02A"), id(`{"type":"string","logicalType":"uuid"}`, "\x02A"), id(`{"type":"fixed","name":"F","size":1}`, "A"),
			id(`{"type":"enum","name":"E","symbols":["A","B"]}`, "\x00"), id(`{"type":"enum","name":"E","symbols":["C","B","A"]}`, "\x04"),
		},
		{id(`{"type":"enum","name":"E","symbols":["C","B","A"]}`, "\x00")}, {id(`"string"`, "\x027")}, {id(`"string"`, "\x02\xe9")}, {id(`"string"`, "\x02\xe8")},
		{id(decimal(2), "\x02A"), id(`{"type":"fixed","name":"F","size":4,"logicalType":"decimal","precision":9,"scale":2}`, "\x00\x00\x00A")},
		{id(decimal(1), "\x02A")}, {id(decimal(2), "\x02\xff"), id(decimal(2), "\x04\xff\xff")}, {id(decimal(2), "\x04\x00\xff")},
		{id(record("K", a, b), "\x02\x02x"), id(record("L", b, a), "\x02x\x02"), id(record("K", a, optional, b), "\x02\x00\x02x")},
		{id(record("K", a, optional, b), "\x02\x02\x00\x02x")},
		{id(twins, "\x00\x02")}, {id(twins, "\x02\x02")}, {id(`["string","bytes"]`, "\x00\x02Z")}, {id(`["string","bytes"]`, "\x02\x02Z")},
		{id(longs, "\x04\x02\x04\x00"), id(longs, "\x02\x02\x02\x04\x00"), id(longs, "\x03\x04\x02\x04\x00")}, {id(longs, "\x04\x04\x02\x00")},
		{id(`{"type":"map","values":"int"}`, "\x04\x02x\x02\x02y\x04\x00"), id(`{"type":"map","values":"long"}`, "\x04\x02y\x04\x02x\x02\x00")},
	}
	classes(t, knowing(t, schemas...), "avro:id", all...)
}

func TestAvroWithoutID(t *testing.T) {
	t.Parallel()
	id := field("id", `"int"`)
	list := record("R", id, field("next", `["null","R"]`))
	nulls := `{"type":"array","items":"null"}`
	// Each record holds the one before twice, so the last has 2^60 of the first, in no bytes at all.
	doubling := []string{id, field("f0", record("T0"))}
	for i := 1; i <= 60; i++ {
		inner := fmt.Sprintf(`"T%d"`, i-1)
		doubling = append(doubling, field(fmt.Sprint("f", i), record(fmt.Sprint("T", i), field("a", inner), field("b", inner))))
	}
	wordy := `{"type":"array","items":{"type":"enum","name":"E","symbols":["` + strings.Repeat("A", 10_000) + `"]}}`
	for _, c := range []struct {
		schema, body string
		want         Why
	}{
		{record("R", field("other", `"int"`)), "\x02", Missing},
		{`"string"`, "\x04id", Missing},
		{record("R", field("id", `["null","int"]`)), "\x00", Empty},
		{record("R", field("id", `"string"`)), "\x00", Empty},
		{record("R", field("id", nulls)), "\x00", Empty},
		{record("R", field("id", record("K", `{"name":"c","type":["null","int"],"default":null}`))), "\x00", Empty},
		{`{"type":"map","values":"int"}`, "\x04\x04id\x02\x04id\x04\x00", Ambiguous},
		{record("R", id), "", Unreadable},
		{record("R", id), "\x02\x00", Unreadable},
		{record("R", id), "\x80\x80\x80\x80\x10", Unreadable},
		{record("R", id, field("s", `"string"`)), "\x02\x06ab", Unreadable},
		{record("R", id, field("s", `"string"`)), "\x02\x01", Unreadable},
		{record("R", field("id", `"boolean"`)), "\x02", Unreadable},
		{record("R", field("id", `["null","int"]`)), "\x04\x02", Unreadable},
		{record("R", field("id", `{"type":"enum","name":"E","symbols":["A"]}`)), "\x02", Unreadable},
		{record("R", field("id", `{"type":"array","items":"int"}`)), "\x01\x04\x02\x00", Unreadable}, // a block's size is wrong
		{list, strings.Repeat("\x02\x02", MaxDepth-1) + "\x02\x00", Found},
		{record("Top", field("id", list)), strings.Repeat("\x02\x02", MaxFieldDepth-1) + "\x02\x00", Found},
		{record("Top", field("id", list)), strings.Repeat("\x02\x02", MaxFieldDepth) + "\x02\x00", TooLarge},
		{list, strings.Repeat("\x02\x02", MaxDepth) + "\x02\x00", TooLarge},
		{record("R", id, field("n", nulls)), "\x02\xfe\xff\xff\xff\xff\xff\xff\xff\x7f\x00", TooLarge},
		{record("R", id, field("n", nulls)), "\x02\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x00\x00", TooLarge},
		{record("R", id, field("n", nulls)), "\x02" + strings.Repeat("\x7e", 1000) + "\x00", TooLarge},
		{record("R", doubling...), "\x02", TooLarge},
		{record("R", field("id", wordy)), "\x7e" + strings.Repeat("\x00", 64), TooLarge},
		{record("R", field("id", `"bytes"`)), string(binary.AppendVarint(nil, MaxField)) + strings.Repeat("x", MaxField), TooLarge},
	} {
		if _, why := read(t, knowing(t, c.schema), "avro:id", Record{Value: prefixed(0, c.body)}); why != c.want {
			t.Errorf("%.60q of %.200s %v, want: %v", c.body, c.schema, why, c.want)
		}
	}
	if _, why := read(t, knowing(t), "avro:id", value(`{"id":1}`)); why != Unreadable {
		t.Errorf("without a prefix, it %v", why)
	}
}

// someAvro returns a schema, and values for it. Named types get their numbers from count.
func someAvro(t *rapid.T, kind, depth int, count *int) (string, *rapid.Generator[any]) {
	*count++
	name := fmt.Sprint("n", *count%2, ".T", *count)
	inner := func() (string, *rapid.Generator[any]) {
		return someAvro(t, rapid.IntRange(map[bool]int{false: 4}[depth > 0], 11).Draw(t, "kind"), depth-1, count)
	}
	switch kind {
	case 0:
		var fields []string
		var each []*rapid.Generator[any]
		names := []string{"id", "a", "b", "c"}[:rapid.IntRange(1, 4).Draw(t, "fields")]
		for _, f := range names {
			schema, values := inner()
			fields, each = append(fields, field(f, schema)), append(each, values)
		}
		return record(name, fields...), rapid.Custom(func(t *rapid.T) any {
			all := make(map[string]any)
			for i, f := range names {
				all[f] = each[i].Draw(t, f)
			}
			return all
		})
	case 1:
		schema, values := inner()
		return `{"type":"array","items":` + schema + `}`, rapid.SliceOfN(values, 0, 3).AsAny()
	case 2:
		schema, values := inner()
		return `{"type":"map","values":` + schema + `}`, rapid.MapOfN(someNames, values, 0, 3).AsAny()
	case 3:
		schema, values := inner()
		if schema[0] == '[' {
			return schema, values
		}
		return `["null",` + schema + `]`, rapid.OneOf(values, rapid.Just[any](nil))
	case 4:
		return `"string"`, rapid.String().AsAny()
	case 5:
		return `"bytes"`, rapid.SliceOf(rapid.Byte()).AsAny()
	case 6:
		return `"int"`, rapid.Int32().AsAny()
	case 7:
		return `"long"`, rapid.Int64().AsAny()
	case 8:
		return `"double"`, rapid.Float64().AsAny()
	case 9:
		return `"boolean"`, rapid.Bool().AsAny()
	case 10:
		return `{"type":"enum","name":"` + name + `","symbols":["X","Y","Z"]}`, rapid.SampledFrom([]any{"X", "Y", "Z"})
	}
	return `{"type":"fixed","name":"` + name + `","size":3}`, rapid.SliceOfN(rapid.Byte(), 3, 3).AsAny()
}

// widened returns a decoded value with the types that an id has.
func widened(v any) any {
	switch v := v.(type) {
	case map[string]any:
		all := make(map[string]any)
		for name, inner := range v {
			all[name] = widened(inner)
		}
		return all
	case []any:
		all := []any{}
		for _, inner := range v {
			all = append(all, widened(inner))
		}
		return all
	case []byte:
		return string(v)
	case int32:
		return int64(v)
	case float64:
		if n := int64(v); math.Abs(v) < 1<<53 && math.Float64bits(float64(n)) == math.Float64bits(v) {
			return n
		}
	}
	return v
}

// agree compares the reader with what a decoder made of a value.
func agree(t fataler, registry *Registry, rec Record, decoded any, p path) (found bool) {
	t.Helper()
	want, wantWhy := follow(widened(decoded), p)
	id, why := read(t, registry, "avro:"+p.String(), rec)
	if why != wantWhy || why == Found && !reflect.DeepEqual(decodeID(id, false), want) {
		t.Fatalf("%s of %q is %q (%v), want %#v (%v)", p, rec.Value, id, why, want, wantWhy)
	}
	return why == Found
}

func TestAvroAgreesWithADecoder(t *testing.T) {
	t.Parallel()
	found := 0
	rapid.Check(t, func(t *rapid.T) {
		text, values := someAvro(t, 0, 3, new(int))
		schema, registry := avro.MustParse(text), knowing(t, text)
		body, err := schema.Encode(values.Draw(t, "value"))
		var decoded any
		if err == nil {
			_, err = schema.Decode(body, &decoded)
		}
		if err != nil {
			t.Fatal(text, err)
		}
		rec := Record{Value: prefixed(0, string(body))}
		for range 8 {
			if agree(t, registry, rec, decoded, somePath(t, decoded)) {
				found++
			}
		}
		candidates(t, registry, rec)
	})
	if found < 50 {
		t.Errorf("only %d paths led to an id", found)
	}
}

func FuzzAvro(f *testing.F) {
	text := record("R", field("id", `["null","string","long"]`), field("e", `{"type":"enum","name":"E","symbols":["A","B"]}`),
		field("list", `{"type":"array","items":"R"}`), field("m", `{"type":"map","values":{"type":"array","items":"null"}}`))
	schema, registry := avro.MustParse(text), knowing(f, text)
	f.Add([]byte("\x02\x02x\x02\x02\x04\x0e\x00\x00\x00\x00\x02\x02k\x04\x00\x00"))
	f.Fuzz(func(t *testing.T, body []byte) {
		rec := Record{Value: prefixed(0, string(body))}
		candidates(t, registry, rec)
		read(t, registry, "avro:m+avro:list", rec)
		if _, why := read(t, registry, "avro:e", rec); why != Found {
			return
		}
		var decoded any
		if _, err := schema.Decode(body, &decoded); err == nil { // it has limits of its own
			agree(t, registry, rec, decoded, path{{"id", -1}})
			agree(t, registry, rec, decoded, path{{"list", -1}, {"0", 0}, {"id", -1}})
		}
	})
}

// A registry takes schemas with faults that don't matter for reading what was written with them.
func TestAvroSchemasWithFaults(t *testing.T) {
	t.Parallel()
	for _, faulty := range []string{
		`{"name":"a","type":"string","default":null}`,
		`{"name":"a","type":["null","string"],"default":7}`,
		`{"name":"a","type":"int","order":"DESCENDING","aliases":["a","b"]}`,
		`{"name":"a-b c","type":{"type":"string","avro.java.string":"String","connect.version":1}}`,
		`{"name":"a","type":{"type":"enum","name":"E","symbols":["x-1"],"default":"y"}}`,
		`{"name":"a","type":{"type":"bytes","logicalType":"decimal","precision":2,"scale":9}}`,
		`{"name":"a","type":{"type":"bytes","logicalType":"decimal"}}`,
		`{"name":"a","type":{"type":"string","logicalType":"timestamp-millis"}}`,
	} {
		if _, why := read(t, knowing(t, record("R", faulty, field("id", `"int"`))), "avro:id", Record{Value: prefixed(0, "\x00\x02")}); why != Found {
			t.Errorf("beside %s, the id %v", faulty, why)
		}
	}
}

// Keys outlive a release, so an id's bytes must never change.
func TestAvroIDsStayTheSame(t *testing.T) {
	t.Parallel()
	registry := knowing(t, record("R", field("id", record("K", field("t", `{"type":"long","logicalType":"time-micros"}`), field("f", `"float"`),
		field("d", `{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}`), field("u", `["string","bytes"]`), field("a", `{"type":"array","items":"null"}`)))))
	const want = "{s\x01a[0]s\x01dm\x01A\x04s\x01fd?\xe0\x00\x00\x00\x00\x00\x00s\x01tumi\x0es\x01ub\x05bytess\x01Z]"
	if id, _ := read(t, registry, "avro:id", Record{Value: prefixed(0, "\x0e\x00\x00\x00\x3f\x02A\x02\x02Z\x02\x00")}); id[4:] != want {
		t.Errorf("%q", id)
	}
}
