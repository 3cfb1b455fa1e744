package idtext

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// Whatever the tools print as a record's id leads back to it.
func TestAPrintedIDMeansItsRecord(t *testing.T) {
	t.Parallel()
	const uuid = "\x00\x11\x22\x33\x44\x55\x66\x77\x88\x99\xaa\xbb\xcc\xdd\xee\xff"
	for _, c := range []struct{ by, value, header, typed string }{
		{"header:id", "", "a+b", "a+b"},
		{"header:id", "", uuid, "00112233-4455-6677-8899-AABBCCDDEEFF"},
		{"record-key+timestamp", "", "", ""},
		{"json:id", `{"id":"17"}`, "", "17"},
		{"json:id", `{"id":17}`, "", "17"},
		{"json:id", `{"id":1.50}`, "", "1.50"},
		{"json:id", `{"id":"\u00e9\"\u0001"}`, "", ""},
		{"json:id", `{"id":{"b":[true],"a":"x"}}`, "", `{"a":"x","b":[true]}`},
		{"json:a+json:b+header:id", `{"a":"x+","b":7}`, "+y", ""},
		{"protobuf:1", "\x08\x96\x01", "", "150"},
		{"protobuf:1", "\x0a\x02ab", "", "ab"},
		{"protobuf:1", "\x0d\xff\xff\xff\xff", "", "-1"},
		{"cloudevents", `{"specversion":"1.0","source":"/a+b","id":"7"}`, "", "/a+b+7"},
	} {
		id, err := identity.Parse(c.by)
		if err != nil {
			t.Fatal(err)
		}
		record := &identity.Record{Key: []byte("k"), Value: []byte(c.value), Timestamp: 1234}
		record.Headers = []identity.Header{{Name: []byte("id"), Value: []byte(c.header)}}
		want, lack, _ := new(identity.Reader).Read(t.Context(), id, record)
		if lack.Why != identity.Found {
			t.Fatalf("%+v: %v", c, lack)
		}
		reader, _ := NewReader(id.Parts(), "", nil)
		text, _ := reader.Text(t.Context(), record)
		readable, _ := reader.Readable(t.Context(), record)
		for _, typed := range slices.DeleteFunc([]string{*text, *readable, c.typed}, func(s string) bool { return s == "" }) {
			all, err := Meanings(typed, id)
			if !slices.ContainsFunc(all, func(m []byte) bool { return bytes.Equal(m, want) }) {
				t.Errorf("%s: %q means %q, but not %q; %v", c.by, typed, all, want, err)
			}
		}
	}
}

func TestIDsWithoutAMeaning(t *testing.T) {
	t.Parallel()
	for by, typed := range map[string]string{"content": "a", "json:a+json:b": "a", "json:a+json:b+json:c+json:d": strings.Repeat("1+", 2000)} {
		id, _ := identity.Parse(by)
		if all, err := Meanings(typed, id); err == nil {
			t.Errorf("%s: got %d meanings", by, len(all))
		}
	}
}
