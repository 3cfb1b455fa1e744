// Package sorting sorts where speed doesn't matter. Package slices adds about 15 kB to the binary for each type that it
// sorts. Here, all types share one copy of the code.
package sorting

import (
	"iter"
	"slices"
	"sort"
)

// Sort sorts a slice. Equal elements keep their order.
func Sort[E any](all []E, compare func(a, b E) int) {
	sort.SliceStable(all, func(i, j int) bool { return compare(all[i], all[j]) < 0 })
}

// Sorted returns the values of a sequence, sorted.
func Sorted[E any](values iter.Seq[E], compare func(a, b E) int) []E {
	all := slices.Collect(values)
	Sort(all, compare)
	return all
}
