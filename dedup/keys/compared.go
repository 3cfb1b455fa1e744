package keys

import "github.com/oncegate/oncegate/internal/ids/compared"

// A rule may compare only some parts of a record. Its Fine is then a compared.Digest, and its Sum is 0. A release that knows
// no such digests takes the Sum of 0 for unknown content.

const exactBit = compared.ExactBit

func (f Fine) head() uint16 { return uint16(f[0])<<8 | uint16(f[1]) }

// isComparable reports whether the record's digest is about the same parts as that of a stored record.
func (r *Record) isComparable(with Place) bool {
	own := compared.CoverageOf(r.Sum, r.Fine)
	return own != compared.Nothing && own == compared.CoverageOf(with.Sum, with.Fine)
}
