package records

import (
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// IsKeyless reports whether a batch can be read, and none of its records has a record key. Like Join, and unlike Open,
// it never waits for another user of a batch. So the caller may hold a lock.
func IsKeyless(batch []byte) bool {
	h, problem := wire.PeekBatch(batch)
	if problem != wire.BatchOK {
		return false
	}
	raw := batch[wire.BatchHeaderLen:]
	if codec := codecOf(h.Attributes); codec != 0 {
		inflating <- struct{}{}
		defer func() { <-inflating }()
		var err error
		if raw, err = inflateUpTo(nil, raw, codec, mediumBytes); err != nil {
			return false
		}
	}
	for range h.RecordCount {
		length, n := varint(raw)
		if n <= 0 || length < minRecord-1 || length > int64(len(raw)-n) {
			return false
		}
		if !hasNullKey(raw[n : n+int(length)]) {
			return false
		}
		raw = raw[n+int(length):]
	}
	return true
}

// hasNullKey reads the beginning of a record: its attributes, its timestamp, its offset, and the length of its key.
func hasNullKey(record []byte) bool {
	rest, field := record[1:], int64(0)
	for range 3 {
		var n int
		if field, n = varint(rest); n <= 0 {
			return false
		}
		rest = rest[n:]
	}
	return field < 0
}
