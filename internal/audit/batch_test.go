package audit

import (
	"runtime"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/batches"
)

// The tools decompress with franz-go. It must read zstd of the highest level, without taking the memory of its window.
func TestHighestZstdLevelIsRead(t *testing.T) {
	packed := batches.StreamedZstd(batches.Records(kmsg.Record{Value: []byte("payment")}), 27)
	raw := batches.Encode(kmsg.RecordBatch{Attributes: int16(kgo.CodecZstd)}, 1, packed)
	d := &decoder{r: Range{End: 1}, topic: "t", plain: kgo.DefaultDecompressor()}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	got, err := d.decode(raw)
	runtime.ReadMemStats(&after)
	if err != nil || len(got.Entries) != 1 || string(got.Entries[0].Value) != "payment" {
		t.Fatalf("got %+v, %v", got, err)
	}
	if used := after.TotalAlloc - before.TotalAlloc; used > 32<<20 {
		t.Errorf("%d bytes were allocated", used)
	}
}
