package records

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/batches"
)

// BenchmarkBatchWithIDs does all that a rule by header needs of a batch of 1,000 small records.
func BenchmarkBatchWithIDs(b *testing.B) {
	var all []kmsg.Record
	for i := range 1000 {
		all = append(all, kmsg.Record{Value: make([]byte, 100), Headers: []kmsg.Header{{Key: "id", Value: fmt.Appendf(nil, "%036d", i)}}})
	}
	raw, id := batches.Of(batches.Plain(), all...), &Identity{By: ByHeader, Header: "id"}
	b.ReportAllocs()
	for b.Loop() {
		batch, err := Decode(raw)
		if err != nil {
			b.Fatal(err)
		}
		if _, declared := batch.IDs(id); declared != len(all) || batch.Counters(id) != nil {
			b.Fatal(declared)
		}
		batch.Times()
	}
}
