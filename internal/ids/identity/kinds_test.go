package identity

import (
	"strings"
	"testing"
)

// A kind that Reader.part does not know would give each message no id, and so protect none.
func TestEachKindFindsAnID(t *testing.T) {
	t.Parallel()
	headers := []Header{
		{Name: []byte("idempotency-key"), Value: []byte("a")},
		{Name: []byte("ce_specversion"), Value: []byte("1.0")}, {Name: []byte("ce_source"), Value: []byte("shop")}, {Name: []byte("ce_id"), Value: []byte("a")},
	}
	values := map[Kind]string{KindJSON: `{"metadata":{"id":1}}`, KindProtobuf: "\x12\x02\x08\x01"}
	for _, k := range Kinds() {
		if kinds[k].word == "" || kinds[k].source == 0 {
			t.Fatalf("kind %d has no row in the table", k)
		}
		id, err := Parse(k.Example() + "+header:ce_id")
		if err != nil || id.Kinds()[0] != k {
			t.Fatalf("%s: %v", k.Example(), err)
		}
		if id.NeedsRegistry() { // avro_test.go has these
			continue
		}
		record := Record{Key: []byte("k"), Value: []byte(values[k]), Headers: headers, Timestamp: 1}
		if _, lack, err := new(Reader).Read(t.Context(), id, &record); err != nil || lack.Why != Found {
			t.Errorf("%s finds no id: %+v, %v", id, lack, err)
		}
	}
}

func TestAnErrorOffersEachKind(t *testing.T) {
	t.Parallel()
	for _, k := range Kinds() {
		if k != KindKey && !strings.Contains(choices, k.Form()) { // users take key for the record key
			t.Errorf("%q lacks %s", choices, k.Form())
		}
	}
}
