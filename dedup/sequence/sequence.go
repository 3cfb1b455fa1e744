// Package sequence does arithmetic on the sequence numbers of idempotent producers. They have 31 bits
// and wrap: 0 follows 2147483647.
package sequence

const mask = 1<<31 - 1

// Add returns the sequence that comes n after s. n may be negative.
func Add(s, n int32) int32 { return (s + n) & mask }

// Next returns the sequence that follows s.
func Next(s int32) int32 { return Add(s, 1) }

// Distance returns how many steps lead forwards from one sequence to another.
func Distance(from, to int32) int32 { return Add(to, -from) }

// Wrap returns the sequence for a number that was counted without wrapping.
func Wrap(n int64) int32 { return int32(n & mask) }

// Diff returns the shorter way from one sequence to another. It is negative if that way leads backwards.
func Diff(from, to int32) int32 {
	if AtOrAfter(to, from) {
		return Distance(from, to)
	}
	return -Distance(to, from)
}

// After reports whether a comes after b.
func After(a, b int32) bool { return Diff(b, a) > 0 }

// AtOrAfter reports whether a is b, or comes after it. Half of all sequences come after b.
func AtOrAfter(a, b int32) bool { return Distance(b, a) < 1<<30 }
