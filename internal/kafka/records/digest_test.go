package records

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"testing"

	"github.com/oncegate/oncegate/dedup/ids"
)

// A digest is the first half of SHA-256, however much padding its input needs.
func TestDigestIsSHA256(t *testing.T) {
	t.Parallel()
	d := newDigester([]byte("topic"))
	for what := []byte{}; len(what) < 4*sha256.BlockSize; what = append(what, byte(len(what)+1)) {
		sum := sha256.Sum256(slices.Concat(d.scope[:], []byte{byte(ofContent)}, what))
		if got := d.sum(ofContent, what); got != (ids.ID{binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])}) {
			t.Fatalf("%d bytes: %x, want %x", len(what), got, sum[:16])
		}
	}
}
