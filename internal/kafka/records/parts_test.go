package records

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

func partsBatch(t *testing.T) *Batch {
	header := func(name, value string) kmsg.Header { return kmsg.Header{Key: name, Value: []byte(value)} }
	a, b, k := header("a", "1"), header("b", "2"), []byte("k")
	return decode(t, encode(t, kgo.CodecNone, 0,
		kmsgRecord(0, 0, k, []byte(`{"id":1}`), a, b),
		kmsgRecord(1, 0, k, []byte(`{"id":1}`), b, a, header("traceparent", "x")),
		kmsgRecord(2, 0, k, []byte(`{"id":1,"n":2}`), a, b),
		kmsgRecord(3, 0, k, []byte(`{"id":1}`), a, b, header("oncegate-again", "1")),
		kmsgRecord(4, 0, k, nil, a, b),
		kmsgRecord(5, 0, k, nil, a, b),
		kmsgRecord(6, 0, []byte("l"), nil, a, b),
		kmsgRecord(7, 0, nil, []byte(`{"id":2}`), a),
		kmsgRecord(8, 0, k, []byte{}, a, b),
	))
}

// letters has one letter for each item. Equal letters are equal items, and a dash is zero.
func letters[T comparable](all []ids.Record, of func(ids.Record) T) (text string) {
	var seen []T
	for _, r := range all {
		if of(r) == *new(T) {
			text += "-"
			continue
		}
		if !slices.Contains(seen, of(r)) {
			seen = append(seen, of(r))
		}
		text += string(rune('a' + slices.Index(seen, of(r))))
	}
	return text
}

func TestKeysByParts(t *testing.T) {
	t.Parallel()
	batch, owner := partsBatch(t), make(map[ids.ID]string)
	for _, c := range []struct{ parts, keys, sums, lacking string }{
		{"header:a+header:b", "aaabccd-a", "aabaccd-e", "[{7 false header:b}]"},
		{"header:b+header:a", "aaabccd-a", "aabaccd-e", "[{7 false header:b}]"},
		{"record-key", "aaabccd-a", "aabaccd-e", "[{7 false record-key}]"},
		{"json:id", "aaab---c-", "aaba---c-", "[{4 true json:id} {5 true json:id} {6 true json:id} {8 false json:id}]"},
		{"header:a+content", "aabcddefg", "---------", "[]"},
		{"header:a+key", "aabcdde-f", "---------", "[{7 false key}]"},
	} {
		got, err := batch.ReadIDs(t.Context(), &Identity{By: ByParts, Parts: c.parts})
		if err != nil {
			t.Fatal(err)
		}
		var lacking []string
		for _, l := range got.Lacking {
			lacking = append(lacking, fmt.Sprintf("{%d %t %s}", l.Record, l.Tombstone, l.Part))
		}
		all, sums := letters(got.Records, func(r ids.Record) ids.ID { return r.ID }), letters(got.Records, func(r ids.Record) uint16 { return r.Sum })
		if all != c.keys || sums != c.sums || fmt.Sprint(lacking) != c.lacking || got.Declared != batch.Len()-len(lacking) {
			t.Errorf("%s: keys %s, sums %s, %d with an id, without %v", c.parts, all, sums, got.Declared, lacking)
		}
		for _, r := range got.Records {
			if other, known := owner[r.ID]; known && other != c.parts && r.ID != (ids.ID{}) {
				t.Errorf("%s and %s have the same key", c.parts, other)
			}
			owner[r.ID] = c.parts
		}
	}
}

// The same id is another key under another rule, or in another topic.
func TestPartsAreInTheScope(t *testing.T) {
	t.Parallel()
	batch := decode(t, encode(t, kgo.CodecNone, 0, kmsgRecord(0, 0, nil, []byte(`{"a":1,"b":1,"ab":1}`))))
	var all []ids.Record
	for _, id := range []Identity{{Parts: "json:a"}, {Parts: "json:b"}, {Parts: "json:a", Scope: "b"}, {Parts: "json:ab"}, {Parts: `json:\x61`}} {
		id.By = ByParts
		got, _ := batch.IDs(&id)
		all = append(all, got...)
	}
	if got := letters(all, func(r ids.Record) ids.ID { return r.ID }); got != "abcda" {
		t.Error(got)
	}
}

// Keys outlive a release in STATE_DIR and in the shared store, so these must never change.
func TestKeysByPartsStayTheSame(t *testing.T) {
	t.Parallel()
	event := []byte(`{"specversion":"1.0","source":"/é\ud800","id":"1","after":{"b":[1.0,true,false,null],"a":""}}`)
	for _, c := range []struct {
		parts string
		value []byte
		want  uint64
	}{
		{"header:h+record-key+content", event, 0xe6a2aa4bb04c76ba},
		{"header:h+record-key", nil, 0xb1b615975523b6a6},
		{"cloudevents+json:after", event, 0xde14c4dcb2276455},
		{"protobuf:1+protobuf:2.1", []byte("\x08\x07\x12\x04\x0a\x02hi"), 0x31fd2a0f3de738b1},
	} {
		batch := decode(t, encode(t, kgo.CodecNone, 0, kmsgRecord(0, 0, []byte("k"), c.value, kmsg.Header{Key: "h", Value: []byte("1")})))
		if got, _ := batch.IDs(&Identity{By: ByParts, Parts: c.parts, Scope: "topic"}); got[0].ID[0] != c.want {
			t.Errorf("%s: %#x", c.parts, got[0].ID[0])
		}
	}
}

func TestLackingUnderTheSimpleRules(t *testing.T) {
	t.Parallel()
	for id, want := range map[Identity]string{{By: ByHeader, Header: "b"}: "header:b is missing", {By: ByKey}: "key is null or empty"} {
		got, err := partsBatch(t).ReadIDs(t.Context(), &id)
		if err != nil || len(got.Lacking) != 1 || got.Lacking[0].Record != 7 || got.Lacking[0].String() != want {
			t.Errorf("%+v: %+v, %v", id, got.Lacking, err)
		}
	}
}

// Without the registry's answer, a record is not taken for one without an id.
func TestKeysWithoutTheRegistry(t *testing.T) {
	t.Parallel()
	batch := decode(t, encode(t, kgo.CodecNone, 0, kmsgRecord(0, 0, nil, []byte("\x00\x00\x00\x00\x01\x02"))))
	if got, err := batch.ReadIDs(t.Context(), &Identity{By: ByParts, Parts: "avro:id"}); !errors.Is(err, identity.ErrRegistry) {
		t.Error(got, err)
	}
}

// A header that is a part of the id is no retry counter.
func TestPartsAreNoCounters(t *testing.T) {
	t.Parallel()
	batch := decode(t, encode(t, kgo.CodecNone, 0, kmsgRecord(0, 0, []byte("k"), nil, kmsg.Header{Key: "retry-count", Value: []byte("1")})))
	for parts, want := range map[string]int{"record-key": 1, "record-key+header:retry-count": 0} {
		if got := batch.Counters(&Identity{By: ByParts, Parts: parts}); len(got) != want {
			t.Errorf("%s: %v", parts, got)
		}
	}
}
