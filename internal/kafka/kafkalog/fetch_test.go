package kafkalog

import (
	"testing"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// A broker may cut off the last batch. Reading ends at a batch with a wrong length.
func TestHeadersOfIncompleteBatches(t *testing.T) {
	t.Parallel()
	batch := make([]byte, wire.BatchHeaderLen)
	batch[7], batch[11], batch[16], batch[26], batch[60] = 40, wire.BatchHeaderLen-12, 2, 4, 5 // offset, length, magic, last offset delta, records
	n := 0
	each := func(_ *wire.BatchHeader, _ []byte) { n++ }
	if next := headers(append(append([]byte(nil), batch...), batch[:30]...), each); next != 45 || n != 1 {
		t.Errorf("%d batches, up to offset %d", n, next)
	}
	compacted := append([]byte(nil), batch...)
	compacted[60] = 3
	if next := headers(compacted, each); next != 45 || n != 2 {
		t.Errorf("%d batches with a compacted one, up to offset %d", n, next)
	}
	for _, length := range []byte{0, 0xff} {
		lie := append([]byte(nil), batch...)
		lie[8], lie[11] = length, length
		if next := headers(lie, each); next != 0 || n != 2 {
			t.Errorf("length byte %#x: %d batches, up to offset %d", length, n, next)
		}
	}
}
