package records

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/bench/load"
	"github.com/oncegate/oncegate/test/kit/batches"
)

// BenchmarkReadIDs reads the keys of 100 records with values of 1 KB.
func BenchmarkReadIDs(b *testing.B) {
	var all []kmsg.Record
	for i := range 100 {
		id := fmt.Sprintf("%036d", i)
		all = append(all, kmsg.Record{Value: load.Order(id), Headers: []kmsg.Header{{Key: "id", Value: []byte(id)}}})
	}
	batch, err := Decode(batches.Of(batches.Plain(), all...))
	if err != nil {
		b.Fatal(err)
	}
	for name, id := range map[string]Identity{"header": {By: ByHeader, Header: "id"}, "json": {By: ByParts, Parts: "json:metadata.id"}} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if got, err := batch.ReadIDs(b.Context(), &id); err != nil || got.Declared != len(all) {
					b.Fatal(got.Lacking, err)
				}
			}
		})
	}
}
