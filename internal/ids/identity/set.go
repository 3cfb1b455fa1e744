package identity

import "math/bits"

// set is a set of paths, by their indexes.
type set uint32

func allOf(paths []path) set { return 1<<len(paths) - 1 }

func (s set) first() int { return bits.TrailingZeros32(uint32(s)) }

// endingAt returns the paths in on that end at this depth.
func endingAt(paths []path, on set, depth int) (ends set) {
	for ; on != 0; on &= on - 1 {
		if p := on.first(); len(paths[p]) == depth {
			ends |= 1 << p
		}
	}
	return ends
}

// named returns the paths in on that have this name at this depth.
func named(paths []path, on set, depth int, name []byte) (next set) {
	for ; on != 0; on &= on - 1 {
		if p := on.first(); paths[p][depth].name == string(name) {
			next |= 1 << p
		}
	}
	return next
}

// numbered returns the paths in on that have this index at this depth.
func numbered(paths []path, on set, depth, index int) (next set) {
	for ; on != 0; on &= on - 1 {
		if p := on.first(); paths[p][depth].number == index {
			next |= 1 << p
		}
	}
	return next
}
