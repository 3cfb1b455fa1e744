// Package plan is the core of package originals. It decides how much a Fetch asks for, and how long writes wait for a
// partition. It has no I/O. Times are in milliseconds.
package plan

// MaxBytes is the most that a Fetch asks for.
const MaxBytes = 1 << 20

// OneBatch is the size that brings exactly one batch: a broker sends the first one, however large it is.
const OneBatch = 1

// Sizer chooses the size of each Fetch for some records of a log. A Fetch names bytes, not offsets. So the sizer goes by
// the batches that it has seen.
type Sizer struct {
	// MaxGap is how many unwanted bytes may lie between two records that share a Fetch.
	MaxGap int64

	batches, offsets, bytes int64
}

// Note records a batch.
func (s *Sizer) Note(offsets int64, bytes int) {
	s.batches++
	s.offsets += offsets
	s.bytes += int64(bytes)
}

// Size returns the size of a Fetch from the first of some offsets, which ascend.
func (s *Sizer) Size(wanted func(yield func(int64) bool)) int32 {
	if s.batches == 0 {
		return OneBatch
	}
	perBatch, perOffset := s.bytes/s.batches, s.bytes/s.offsets+1
	span, last := int64(0), int64(-1)
	for offset := range wanted {
		if last >= 0 {
			step := min(offset-last, 2*MaxBytes) * perOffset
			if step > perBatch+s.MaxGap || span >= MaxBytes {
				break
			}
			span += step
		}
		last = offset
	}
	size := min(span+perBatch+span/16, MaxBytes) // batches differ in size
	// The broker cuts the last batch, and that part is wasted. So a few large batches are read one by one.
	if span == 0 || perBatch > s.MaxGap && size < 4*perBatch {
		return OneBatch
	}
	return int32(size)
}
