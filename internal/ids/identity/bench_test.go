package identity

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/bench/load"
)

// BenchmarkRead reads ids from values of 1 KB. The libraries beside it only check the same JSON.
func BenchmarkRead(b *testing.B) {
	const someID = "7c9e6679-7425-40de-944b-e07fc1f90ae7"
	order := load.Order(someID)
	line := []byte(`{"message":"` + strings.Repeat("GET /index.html 200 ", 47) + `","metadata":{"id":"` + someID + `"}}`)
	for _, c := range []struct {
		name, identity string
		value          []byte
	}{
		{"header", "header:id", order},
		{"json/order", "json:metadata.id", order},
		{"json/line", "json:metadata.id", line},
		{"json/object", "json:metadata.id+json:customer", order},
	} {
		b.Run(c.name, func(b *testing.B) {
			id, _ := Parse(c.identity)
			rec := Record{Value: c.value, Headers: []Header{{[]byte("id"), []byte(someID)}}}
			var r Reader
			b.SetBytes(int64(len(c.value)))
			b.ReportAllocs()
			for b.Loop() {
				if _, lack, _ := r.Read(b.Context(), id, &rec); lack.Why != Found {
					b.Fatal(lack)
				}
			}
		})
	}
	b.Run("library/encoding-json", func(b *testing.B) {
		b.SetBytes(int64(len(order)))
		for b.Loop() {
			json.Valid(order)
		}
	})
	b.Run("library/jsontext", func(b *testing.B) {
		var d jsontext.Decoder
		b.SetBytes(int64(len(order)))
		for b.Loop() {
			d.Reset(bytes.NewBuffer(order), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
			if _, err := d.ReadValue(); err != nil {
				b.Fatal(err)
			}
		}
	})
}
