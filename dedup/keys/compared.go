package keys

// A rule may compare only some parts of a record. The digest of these parts is a Fine whose Sum is 0:
//
//	1 bit    the record is exact
//	15 bits  which parts were compared; never 0
//	32 bits  their content
//
// Two digests are compared only if they are about the same parts. So a rule can name other parts at any time, and
// no stored id becomes a conflict. A release that knows no such digests takes the Sum of 0 for unknown content.

const exactBit = 1 << 15

// OfParts returns the Fine of a record of which only some parts are compared. Its Sum must be 0. names is a digest of
// the parts' names, and content is one of what they hold.
func OfParts(names, content uint64, exact bool) Fine {
	head := uint16(names%(exactBit-1)) + 1
	if exact {
		head |= exactBit
	}
	return Fine{byte(head >> 8), byte(head), byte(content >> 24), byte(content >> 16), byte(content >> 8), byte(content)}
}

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
