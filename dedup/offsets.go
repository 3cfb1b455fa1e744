package dedup

import "github.com/oncegate/oncegate/dedup/sequence"

// The base offsets of a window's batches lie near each other in the log. So a window keeps one
// base, and only the distances from it. That saves 16 MB for a million windows.

const unknownDistance = 1<<32 - 1 // stands for an unknown offset

// offset returns the base offset of retained batch i, or −1 if it is not known.
func (w *window) offset(i int) int64 {
	if w.distances[i] == unknownDistance {
		return -1
	}
	return w.base + int64(w.distances[i])
}

// offsetBefore returns the base offset of the newest batch that begins no later than first, or
// −1 if it is not known.
func (w *window) offsetBefore(first int32) int64 {
	for i := int(w.n) - 1; i >= 0; i-- {
		if sequence.AtOrAfter(first, w.firstOf(i)) {
			return w.offset(i)
		}
	}
	return -1
}

// setOffset sets the base offset of batch i, which must be the newest; −1 means unknown. Older
// offsets that are too far away from the new one become unknown.
func (w *window) setOffset(i int, offset int64) {
	if offset < 0 {
		w.distances[i] = unknownDistance
		return
	}
	if d := offset - w.base; d < 0 || d >= unknownDistance {
		w.rebase(i, offset)
	}
	w.distances[i] = uint32(offset - w.base)
}

// rebase moves the base, so that offset can be stored as a distance. It keeps those of the
// first i offsets that are near enough; the others become unknown.
func (w *window) rebase(i int, offset int64) {
	base := offset
	near := func(known int64) bool { return known >= 0 && known <= offset && offset-known < unknownDistance }
	for k := range i {
		if known := w.offset(k); near(known) {
			base = min(base, known)
		}
	}
	for k := range i {
		if known := w.offset(k); near(known) {
			w.distances[k] = uint32(known - base)
		} else {
			w.distances[k] = unknownDistance
		}
	}
	w.base = base
}
