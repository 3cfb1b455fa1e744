package records

import (
	"crypto/sha256"
	"slices"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// Within reports whether the stored batch logged contains the records of part, starting at the index at.
// Their timestamps must be equal too, unless the broker has set them. It reports false if a batch can't be
// decoded, as after compaction.
func Within(logged, part []byte, at int) bool {
	all, ok := fingerprintsOf(logged)
	if !ok {
		return false
	}
	some, ok := fingerprintsOf(part)
	if !ok || at < 0 || at > len(all)-len(some) {
		return false
	}
	h, _ := wire.PeekBatch(logged)
	return slices.EqualFunc(all[at:at+len(some)], some, func(x, y fingerprint) bool {
		return x.content == y.content && (x.time == y.time || h.LogAppendTime())
	})
}

// fingerprint stands for a record, so that two batches can be compared while only one is decompressed.
type fingerprint struct {
	content [sha256.Size]byte
	time    int64
}

// fingerprintsOf returns a fingerprint for each record of a batch. ok is false if it can't be decoded.
func fingerprintsOf(raw []byte) (all []fingerprint, ok bool) {
	b, err := Open(raw)
	if err != nil {
		return nil, false
	}
	defer b.Release()
	all = make([]fingerprint, len(b.records))
	for i, r := range b.records {
		all[i] = fingerprint{sha256.Sum256(r.content), b.header.BaseTimestamp + r.timestampDelta}
	}
	return all, true
}
