// Package compared makes the digest of a record of which a rule compares only some parts:
//
//	1 bit    the record is exact
//	15 bits  which parts were compared; never 0
//	32 bits  their content
//
// Two digests are compared only if they are about the same parts. So a rule can name other parts at any time, and
// no stored id becomes a conflict.
package compared

// ExactBit is the first bit of a digest's first two bytes.
const ExactBit = 1 << 15

// Digest returns a record's digest. names is a digest of the parts' names, and content is one of what they hold.
func Digest(names, content uint64, exact bool) [6]byte {
	head := uint16(names%(ExactBit-1)) + 1
	if exact {
		head |= ExactBit
	}
	return [6]byte{byte(head >> 8), byte(head), byte(content >> 24), byte(content >> 16), byte(content >> 8), byte(content)}
}

// Coverage says what a record's digests are about. Values below Whole stand for some parts.
type Coverage uint16

// The values of Coverage that have names.
const (
	Nothing Coverage = 0
	Whole   Coverage = ExactBit // record key and value
)

// CoverageOf takes the Sum and the LongSum of a record. The Sum is 0 if the LongSum is a Digest.
func CoverageOf(sum uint16, longSum [6]byte) Coverage {
	if sum != 0 {
		return Whole
	}
	return (Coverage(longSum[0])<<8 | Coverage(longSum[1])) &^ ExactBit
}
