package kafkalog

import "math"

// endSearch narrows down the end of a log that may grow meanwhile. Its result was the end at some moment of the search.
type endSearch struct {
	within    int64 // the end is not before it
	beyond    int64 // it was out of range; MaxInt64 while none was
	step      int64
	committed int64
}

const (
	endStepUp = 16
	// No leader is so far ahead of its followers. A service that takes such an offset takes any, and has no other end than its
	// high watermark.
	maxEndStep = 1 << 32
)

func newEndSearch(from int64) *endSearch {
	return &endSearch{within: from, beyond: math.MaxInt64, step: 1, committed: from}
}

// next returns the offset to try.
func (s *endSearch) next() int64 {
	if s.beyond == math.MaxInt64 {
		return s.within + s.step
	}
	return s.within + (s.beyond-s.within)/2
}

func (s *endSearch) sawBeyond() { s.beyond = s.next() }

func (s *endSearch) sawWithin(highWatermark int64) {
	s.within, s.committed = max(s.next(), highWatermark), max(s.committed, highWatermark)
	if s.beyond == math.MaxInt64 {
		s.step *= endStepUp
	}
}

func (s *endSearch) result() (end int64, isFound bool) {
	if s.step > maxEndStep {
		return s.committed, true
	}
	return s.within, s.within+1 >= s.beyond
}
