package refill

// Kafka finds an offset by the records' timestamps, so it passes over batches with old ones, whatever their dates. A window thus
// begins at or before the offset that Kafka names.
//
// A batch that was written in the window proves that all later ones were, too. But a batch with old timestamps and no date proves
// nothing: it may have gone past Oncegate, or have only tombstones. So a binary search can end too early, and each result is
// checked by looking further back, in steps that double. That finds dated messages unless more undated ones follow them.

// maxUndated limits the looks into a log without dates. A longer run of messages without a date hides the dates before it.
const maxUndated = 16 << 10

// Seen is a batch that a look has shown.
type Seen struct {
	Offset     int64 // of its first record
	IsInWindow bool  // by its date, or by its timestamps
}

// StartSearch finds the first batch of a partition that was written in a window.
type StartSearch struct {
	Start int64 // the best result so far

	oldest int64
	low    int64 // below Start, the binary search goes on between the two
	back   int64 // otherwise, how far before Start the next look is; 0 at the end
}

// NewStartSearch begins at the offset that Kafka has found. oldest is the start of the log.
func NewStartSearch(oldest, start int64) StartSearch {
	return StartSearch{Start: start, oldest: oldest, low: start, back: 1}
}

// Next returns the offset from which to look next. ok is false if the search is over.
func (s *StartSearch) Next() (offset int64, ok bool) {
	if s.low < s.Start {
		return s.low + (s.Start-s.low)/2, true
	}
	return max(s.oldest, s.Start-s.back), s.back > 0 && s.oldest < s.Start
}

// Saw takes the batches from the offset of Next on, in their order. There may be none.
func (s *StartSearch) Saw(batches []Seen) {
	from, _ := s.Next()
	isHalving := s.low < s.Start
	for i, b := range batches {
		if i == 0 { // compaction may have left a gap before it
			b.Offset = min(b.Offset, from)
			from = b.Offset
		}
		if b.IsInWindow && b.Offset < s.Start {
			if !isHalving {
				s.low = s.oldest
			}
			s.Start, s.back = max(s.oldest, b.Offset), 1
			return
		}
	}
	switch next, _ := s.Next(); {
	case isHalving:
		s.low = next + 1
	case from <= s.oldest || s.Start-from >= maxUndated:
		s.back = 0
	default:
		s.back = 2 * (s.Start - from)
	}
}
