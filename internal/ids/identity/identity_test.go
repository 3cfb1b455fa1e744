package identity

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
)

// fataler is a testing.T or a rapid.T.
type fataler interface {
	Helper()
	Fatalf(string, ...any)
}

// read, like classes, is about the bytes of ids, so it also reads those that were never set.
func read(t fataler, registry *Registry, text string, rec Record) (string, Why) {
	t.Helper()
	id, err := Parse(text)
	if err != nil {
		t.Fatalf("%v", err)
	}
	what, lack, err := (&Reader{Registry: registry, KeepsUnset: true}).Read(context.Background(), id, &rec)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return string(what), lack.Why
}

// String shows a record in the tests' messages.
func (r Record) String() string {
	return fmt.Sprintf("key %s, value %s, headers %s, time %d", r.Key, r.Value, r.Headers, r.Timestamp)
}

func value(text string) Record { return Record{Value: []byte(text)} }

// headers returns a record with these names and values.
func headers(value []byte, pairs ...string) Record {
	rec := Record{Value: value}
	for pair := range slices.Chunk(pairs, 2) {
		rec.Headers = append(rec.Headers, Header{[]byte(pair[0]), []byte(pair[1])})
	}
	return rec
}

// classes checks that the records of each class have one id, and that no other class has it. One
// Reader reads them all, so that nothing may be left over from the record before.
func classes(t *testing.T, registry *Registry, text string, all ...[]Record) {
	t.Helper()
	id, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	r, classOf := Reader{Registry: registry, KeepsUnset: true}, make(map[string]int)
	for i, class := range all {
		for j, rec := range class {
			what, lack, err := r.Read(t.Context(), id, &rec)
			other, known := classOf[string(what)]
			switch {
			case err != nil || lack.Why != Found:
				t.Errorf("%s of %q: %v, %v", text, rec, lack, err)
			case known && other != i:
				t.Errorf("%s: %q has the id of %q", text, rec, all[other][0])
			case !known && j > 0:
				t.Errorf("%s: %q has another id than %q", text, rec, class[0])
			default:
				classOf[string(what)] = i
			}
		}
	}
}

// decodeID turns an id of one field back into a value. That this is possible shows that different
// values have different ids. JSON has lengths of four bytes.
func decodeID(id string, isJSON bool) any {
	b := bytes.NewBufferString(id[4:])
	sized := func() string {
		if isJSON {
			return string(b.Next(int(binary.BigEndian.Uint32(b.Next(4)))))
		}
		n, _ := binary.ReadUvarint(b)
		return string(b.Next(int(n)))
	}
	more := func() bool { return b.Bytes()[0] != tagEnd || b.Next(1) == nil }
	var next func() any
	next = func() any {
		switch tag := b.Next(1)[0]; tag {
		case tagText:
			return sized()
		case tagNumber:
			text, _ := b.ReadString(tagEnd)
			return json.Number(text[:len(text)-1])
		case tagInteger:
			n, _ := binary.ReadVarint(b)
			return n
		case tagFloat:
			return math.Float64frombits(binary.BigEndian.Uint64(b.Next(8)))
		case tagTrue, tagFalse:
			return tag == tagTrue
		case tagNull:
			return nil
		case tagArray:
			all := []any{}
			for more() {
				all = append(all, next())
			}
			return all
		case tagObject:
			all := map[string]any{}
			for more() {
				name := next().(string)
				all[name] = next()
			}
			return all
		}
		panic("an unknown tag")
	}
	if v := next(); b.Len() == 0 {
		return v
	}
	panic("bytes follow the value")
}

// follow returns what a path leads to in a decoded value, and why that is no id.
func follow(v any, p path) (any, Why) {
	for _, s := range p {
		found := false
		switch in := v.(type) {
		case map[string]any:
			v, found = in[s.name]
		case []any:
			if found = s.number >= 0 && s.number < len(in); found {
				v = in[s.number]
			}
		}
		if !found {
			return nil, Missing
		}
	}
	if text, _ := json.Marshal(v); slices.Contains([]string{"null", `""`, "{}", "[]"}, string(text)) {
		return nil, Empty
	}
	return v, Found
}

func TestPartsKeepTheirBorders(t *testing.T) {
	t.Parallel()
	one := func(recs ...Record) []Record { return recs }
	classes(t, nil, "header:a+header:b",
		one(headers(nil, "a", "ab", "b", "c"), headers([]byte("other"), "b", "c", "a", "first", "a", "ab")),
		one(headers(nil, "a", "a", "b", "bc")), one(headers(nil, "a", "c", "b", "ab")), one(headers(nil, "a", "a\x00\x00\x00\x01b", "b", "c")))
	classes(t, nil, "json:a+json:b", one(value(`{"a":"ab","b":"c"}`)), one(value(`{"a":"a","b":"bc"}`)), one(value(`{"a":1,"b":23}`)), one(value(`{"a":12,"b":3}`)))
	with := func(key, value []byte) []Record {
		rec := headers(value, "id", "1")
		rec.Key = key
		return one(rec)
	}
	classes(t, nil, "header:id+content", with(nil, nil), with([]byte{}, nil), with(nil, []byte{}), with([]byte("kv"), nil),
		with([]byte("k"), []byte("v")), with(nil, []byte("kv")), with([]byte("k"), []byte("w")))
	classes(t, nil, "record-key", append(with([]byte("k"), []byte("v")), with([]byte("k"), []byte("w"))...), with([]byte("l"), []byte("v")))
}

func TestLackNamesThePart(t *testing.T) {
	t.Parallel()
	rec := headers([]byte(`{"a":1,"b":null}`), "id", "1", "empty", "")
	for text, want := range map[string]string{
		"header:id+header:Id":    "header:Id is missing",
		"json:a+header:empty":    "header:empty is null or empty",
		"json:a+json:b":          "json:b is null or empty",
		"header:id+record-key":   "record-key is null or empty",
		"header:id+key":          "key is null or empty",
		"header:id+cloudevents":  "cloudevents is missing",
		"header:id+protobuf:1.2": "protobuf:1.2 can't be read, since the value is not in that format",
	} {
		id, _ := Parse(text)
		if _, lack, err := new(Reader).Read(t.Context(), id, &rec); err != nil || lack.String() != want {
			t.Errorf("%s: %v, %v", text, lack, err)
		}
	}
}

func TestCloudEvents(t *testing.T) {
	t.Parallel()
	const structured = "application/cloudevents+json"
	event := []byte(`{"specversion":"1.0","data":{"id":"9","source":"x"},"source":"\/till\/\u00e9","id":"1"}`)
	classes(t, nil, "cloudevents", []Record{
		headers([]byte("data"), "ce_source", "/till/é", "ce_id", "1"),
		headers([]byte(`{"specversion":"1.0","source":"x","id":"9"}`), "ce_id", "1", "content-type", "application/json", "ce_source", "/till/é"),
		headers(event, "content-type", structured),
		headers(event, "Content-Type", "Application/CloudEvents+JSON; charset=UTF-8"),
		headers(event, "content-type", structured, "ce_source", "left", "ce_id", "over"),
		headers(event, "content-type", "application/json"), // as the SDK for Python sends it
		headers(event),
	}, []Record{headers(nil, "ce_source", "/till/é", "ce_id", "2")},
		[]Record{headers(nil, "ce_source", "/till/", "ce_id", "é1")},
		[]Record{headers(nil, "ce_source", "1", "ce_id", "/till/é")},
		[]Record{headers(nil, "ce_source", "a", "ce_id", "\xff\xd8\x00")},
		[]Record{headers([]byte(`{"source":"a","id":"\ud800"}`), "content-type", structured)})

	for _, c := range []struct {
		rec  Record
		want Why
	}{
		{headers(event, "ce_id", "1"), Missing},
		{headers(nil, "ce_source", "a", "ce_id", ""), Empty},
		{value(`{"source":"a","id":"1"}`), Missing}, // nothing says that it is an event
		{headers([]byte(`{"id":"1"}`), "content-type", structured), Missing},
		{headers(event[:len(event)-1], "content-type", structured), Unreadable},
		{headers(nil, "content-type", structured), NoValue},
		{headers([]byte("["+string(event)+"]"), "content-type", "application/cloudevents-batch+json"), Missing},
	} {
		if _, why := read(t, nil, "cloudevents", c.rec); why != c.want {
			t.Errorf("%q: %v, want %v", c.rec, why, c.want)
		}
	}
}

// candidates returns the record's candidates, and checks that each reads as it says.
func candidates(t fataler, registry *Registry, rec Record) (parts []string) {
	t.Helper()
	all, err := (&Reader{Registry: registry}).Candidates(context.Background(), &rec)
	if err != nil || len(all) > MaxCandidates {
		t.Fatalf("%d candidates, %v", len(all), err)
	}
	for _, c := range all {
		if got, why := read(t, registry, c.Part, rec); got != string(c.Value) || why != Found || slices.Contains(parts, c.Part) {
			t.Fatalf("%s of %q is %q (%v), but the candidate has %q", c.Part, rec, got, why, c.Value)
		}
		parts = append(parts, c.Part)
	}
	return parts
}

func TestCandidates(t *testing.T) {
	t.Parallel()
	rec := headers([]byte(`{"meta":{"id":7,"no":null},"event.id":"a","first name":"b","items":[{"sku":1},2,3],"twice":1,"twice":2,"":1}`),
		"ce_id", "1", "ce_source", "s", "ce_id", "2", "with space", "x", "a+key", "x", "empty", "")
	rec.Key = []byte("k")
	registry := registryWith(t, `{"type":"record","name":"R","fields":[{"name":"n","type":["null","long"]},{"name":"m","type":{"type":"map","values":"string"}}]}`)
	for _, c := range []struct {
		rec  Record
		want string
	}{
		{rec, `cloudevents record-key header:ce_id header:ce_source json:event\.id json:first\x20name json:meta.id json:items.1 json:items.0.sku`},
		{Record{Value: prefixed(0, "\x02\x0e\x02\x02k\x02v\x00")}, "avro:n avro:m.k"},
		{value("\x08\x07\x12\x04\x0a\x02hi"), "protobuf:1 protobuf:2 protobuf:2.1"},
		{value("\x00\x00\x00\x00\x63\x00\x08\x07"), "protobuf:1"},
		{value("plain text"), ""},
		{value("hi"), ""}, // it could be field 13
	} {
		if got := strings.Join(candidates(t, registry, c.rec), " "); got != c.want {
			t.Errorf("%q has\n%s, want\n%s", c.rec, got, c.want)
		}
	}
	wide := map[int]int{}
	for i := range 10_000 {
		wide[i] = i
	}
	text, _ := json.Marshal(wide)
	if all, _ := new(Reader).Candidates(t.Context(), &Record{Value: text}); len(all) != MaxCandidates {
		t.Errorf("%d candidates", len(all))
	}
}

func TestReadAllocatesNothing(t *testing.T) {
	registry := registryWith(t, `{"type":"record","name":"R","fields":[{"name":"m","type":{"type":"map","values":"long"}}]}`)
	for text, rec := range map[string]Record{
		"header:h+json:a.id+json:a": headers([]byte(`{"\u0061":{"z":[1],"id":"\n"}}`), "h", "1"),
		"protobuf:2.1":              value("\x12\x04\x0a\x02hi"),
		"avro:m+avro:m.k":           {Value: prefixed(0, "\x04\x02k\x02\x02a\x02\x00")},
		"cloudevents":               value(`{"specversion":"1.0","source":"a","id":"1"}`),
	} {
		id, _ := Parse(text)
		r := Reader{Registry: registry}
		if n := testing.AllocsPerRun(100, func() {
			if _, lack, err := r.Read(t.Context(), id, &rec); lack.Why != Found || err != nil {
				t.Fatal(lack, err)
			}
		}); n > 0 {
			t.Errorf("%s: %v allocations", text, n)
		}
	}
}
