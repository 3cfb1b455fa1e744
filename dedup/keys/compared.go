package keys

import "github.com/oncegate/oncegate/internal/ids/compared"

// A rule may compare only some parts of a record. Its Fine is then a compared.Digest, and its Sum is 0. A release that knows
// no such digests takes the Sum of 0 for unknown content.

const exactBit = compared.ExactBit

func (f Fine) head() uint16 { return uint16(f[0])<<8 | uint16(f[1]) }

// coverage says what a digest is about. Values below wholeContent stand for some parts.
type coverage uint16

const (
	noDigest     coverage = 0
	wholeContent coverage = exactBit
)

func coverageOf(sum uint16, fine Fine) coverage {
	if sum != 0 {
		return wholeContent
	}
	return coverage(fine.head() &^ exactBit)
}

// isComparable reports whether the record's digest is about the same parts as that of a stored record.
func (r *Record) isComparable(with Place) bool {
	own := coverageOf(r.Sum, r.Fine)
	return own != noDigest && own == coverageOf(with.Sum, with.Fine)
}
