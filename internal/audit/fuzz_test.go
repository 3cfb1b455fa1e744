package audit

import (
	"bytes"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/batches"
)

// For any answer of a broker, reading ends with batches or an error. The batches
// are within the range and in the order of their offsets.
func FuzzBatches(f *testing.F) {
	batch := func(attributes int16, base int64, n int) []byte {
		records := slices.Repeat([]kmsg.Record{{Key: []byte("k"), Value: []byte("client:1")}}, n)
		return batches.Of(kmsg.RecordBatch{FirstOffset: base, Attributes: attributes, ProducerID: 7}, records...)
	}
	f.Add(batch(0, 0, 3))
	f.Add(bytes.Join([][]byte{batch(0, 0, 1), batch(1<<4, 1, 2), batch(1<<4|1<<5, 3, 1)}, nil))
	f.Add(batch(4, 0, 1)) // not zstd at all
	f.Add(batch(0, 5, 2)[:70])
	old := batch(0, 0, 1)
	old[16] = 1
	f.Add(old)
	f.Fuzz(func(t *testing.T, raw []byte) {
		d := &decoder{r: Range{Partition: 1, Start: 1, End: 1 << 40}, topic: "t", plain: kgo.DefaultDecompressor(), aborted: map[int64][]int64{7: {1}}, belowLSO: true}
		for b, rest, ok := wire.CutBatch(raw); ok; b, rest, ok = wire.CutBatch(rest) {
			// The CRC would keep the fuzzer out.
			if b = bytes.Clone(b); len(b) > 21 && b[16] == 2 {
				wire.SealBatch(b)
			}
			got, err := d.decode(b)
			if err != nil {
				return
			}
			last := int64(-1)
			for _, e := range got.Entries {
				if e.Offset < d.r.Start || e.Offset >= d.r.End || e.Offset <= last {
					t.Fatalf("offset %d after %d in a range from %d to %d", e.Offset, last, d.r.Start, d.r.End)
				}
				last = e.Offset
			}
		}
	})
}
