package ids

import (
	"slices"
	"testing"

	"github.com/oncegate/oncegate/dedup/compared"
)

// An id was stored twice before there was a rule. The content of each copy is its offset.
func TestRedigestAsksForEachCopyUntilOneIsEqual(t *testing.T) {
	for content, want := range map[uint64][]int64{2: {2}, 1: {2, 1}, 9: {2, 1}} {
		m, id := NewMemory(10, 0), ID{1, 1}
		m.Add([16]byte{}, id, Place{Offset: 1, Sum: 7})
		m.Add([16]byte{}, id, Place{Offset: 2})
		table, batch := NewTableIn(m), []Record{{ID: id, LongSum: compared.Digest(1, content, true)}}
		var asked []int64
		for range 2 {
			table.Redigest(batch, func(_ *Record, entry Place) (uint16, LongSum, bool) {
				asked = append(asked, entry.Offset)
				return 0, compared.Digest(1, uint64(entry.Offset), true), true
			})
		}
		if isRefused := table.Refuses(batch) != nil; isRefused != (content == 9) || !slices.Equal(asked, want) {
			t.Errorf("content %d: asked for %v; refused: %t", content, asked, isRefused)
		}
	}
}
