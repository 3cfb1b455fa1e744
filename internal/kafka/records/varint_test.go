package records

import (
	"encoding/binary"
	"testing"
)

// The short ways of varint and fieldAt give what the long one gives, also for bytes that end too early.
func TestShortWaysOfReading(t *testing.T) {
	t.Parallel()
	whole := make([]byte, 70)
	for start := range 1 << 16 {
		binary.BigEndian.PutUint16(whole, uint16(start))
		for _, size := range []int{0, 1, 2, 3, 64, 70} {
			b := whole[:size]
			want, n := binary.Varint(b)
			if got, m := varint(b); got != want || m != n {
				t.Fatalf("varint(%x) = %d, %d; want %d, %d", b, got, m, want, n)
			}
			wantEnd := n + int(max(0, want))
			if n <= 0 || wantEnd > size {
				wantEnd = -1
			}
			field, end := fieldAt(b, 0)
			if end != wantEnd || (field == nil) != (end < 0 || want < 0) || field != nil && len(field) != int(want) {
				t.Fatalf("fieldAt(%x) = %x, %d; want the end %d", b, field, end, wantEnd)
			}
		}
	}
}
