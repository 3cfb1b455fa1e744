package ledger

import "slices"

// Trail says how far a partition is read, and where it has flagged letters and decisions. Nearly all letters are true repeats. With
// the trail, no further pass reads those, and nor does the next reader. It does not depend on a rule.
type Trail struct {
	Spans []Span `json:"spans,omitempty"`
	End   int64  `json:"end"`
	// Checksum is that of the batch before End. It shows a log that has gone back, and has grown again.
	Checksum uint32 `json:"checksum"`
}

// Span is the offsets from its first number up to, but without, its second.
type Span [2]int64

// maxSpans keeps a trail small enough to be shared every few seconds.
const maxSpans = 32

// Add adds the offset of a flagged letter or a decision. Offsets must not decrease, unless they were added before.
func (t *Trail) Add(offset int64) {
	const near = 100 // a read costs more than so many records
	if n := len(t.Spans); n > 0 && offset < t.Spans[n-1][1]+near {
		t.Spans[n-1][1] = max(t.Spans[n-1][1], offset+1)
		return
	}
	t.Spans = append(t.Spans, Span{offset, offset + 1})
	if len(t.Spans) > maxSpans {
		t.joinClosest()
	}
}

func (t *Trail) joinClosest() {
	gapAfter := func(i int) int64 { return t.Spans[i+1][0] - t.Spans[i][1] }
	closest := 0
	for i := range len(t.Spans) - 1 {
		if gapAfter(i) < gapAfter(closest) {
			closest = i
		}
	}
	t.Spans[closest][1] = t.Spans[closest+1][1]
	t.Spans = slices.Delete(t.Spans, closest+1, closest+2)
}

// From returns the spans from an offset on.
func (t *Trail) From(offset int64) (rest []Span) {
	for _, s := range t.Spans {
		if s[1] > offset {
			rest = append(rest, Span{max(s[0], offset), s[1]})
		}
	}
	return rest
}

// DropBefore is called with the start of the log. It reports whether Kafka may have deleted a flagged letter or a decision.
func (t *Trail) DropBefore(start int64) (matters bool) {
	matters = len(t.Spans) > 0 && t.Spans[0][0] < start
	t.Spans = t.From(start)
	t.End = max(t.End, start)
	return matters
}
