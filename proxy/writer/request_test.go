package writer

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy/writer/core"
	"github.com/oncegate/oncegate/test/kit/batches"
)

// The journal of an earlier release may hold parts that it has sent as one batch of almost 4 MiB. They must go as one again.
func TestInheritedPartsAreJoinedAsBefore(t *testing.T) {
	packed := batches.StreamedZstd(batches.Records(kmsg.Record{Value: make([]byte, 400<<10)}), 23)
	part := &Part{Batch: batches.Encode(kmsg.RecordBatch{Attributes: int16(kgo.CodecZstd)}, 1, packed)}
	for origin, want := range map[core.Origin]int{core.Fresh: 2, core.Inherited: 0} {
		joined, room, fewer := join(slices.Repeat([]core.Part[*Part]{{Part: part, Origin: origin}}, 10))
		if fewer != want || (joined == nil) != (want > 0) {
			t.Errorf("origin %v: %d bytes are joined, and %d parts are to be tried", origin, len(joined), fewer)
		}
		if room != nil {
			room.Release()
		}
	}
}
