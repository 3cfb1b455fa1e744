package plan

import (
	"slices"
	"testing"
)

func TestTheSizeOfAFetch(t *testing.T) {
	for name, c := range map[string]struct {
		records     int64 // in a batch, of 100 bytes each
		wanted      []int64
		least, most int32
	}{
		"nothing is known yet": {0, []int64{1, 2, 3}, OneBatch, OneBatch},
		"one original":         {1, []int64{7}, OneBatch, OneBatch},
		"distant ones":         {1, []int64{7, 500}, OneBatch, OneBatch},
		"neighbours":           {1, []int64{7, 8, 16, 500}, 1000, 1100},
		"few large batches":    {6000, []int64{0, 6000, 12000}, OneBatch, OneBatch},
		"many batches":         {2000, []int64{0, 2000, 4000, 6000, 8000, 10000, 12000}, MaxBytes, MaxBytes},
	} {
		s := Sizer{MaxGap: 2048}
		if c.records > 0 {
			s.Note(c.records, int(100*c.records))
		}
		if got := s.Size(slices.Values(c.wanted)); got < c.least || got > c.most {
			t.Errorf("%s: %d bytes", name, got)
		}
	}
}

// waited returns for how much of an hour writes wait, if each Fetch takes so long.
func waited(fetchTime int64) (share float64) {
	const hour = 3_600_000
	var p Patience
	for now := int64(0); now < hour; now++ {
		limit := p.Begin(now)
		if limit == 0 {
			continue
		}
		took, settled := fetchTime, 1
		if took > limit {
			took, settled = limit, 0
		}
		now += took
		share += float64(took) / hour
		p.End(took, settled, now)
	}
	return share
}

func TestPatienceLastsOnlyWithProgress(t *testing.T) {
	if share := waited(200); share < 0.99 {
		t.Errorf("a distant leader is read for only %.2f of the time", share)
	}
	for _, fetchTime := range []int64{900, 60_000} {
		if share := waited(fetchTime); share < 0.1 || share > 0.3 {
			t.Errorf("with %d ms for a Fetch, writes wait for %.2f of the time", fetchTime, share)
		}
	}
}

func TestReadingAheadGrowsOnlyWithUse(t *testing.T) {
	var a Ahead
	var s Sizer
	s.Note(1, 99)
	demand := Demand{Count: 1000, Within: Range{0, 1 << 30}}
	var bytes int32
	for n := range int64(1000) {
		bytes += a.Widen(n<<20, OneBatch, &s, demand, func(int64) bool { return false }).Size
	}
	if bytes > 1000*400 {
		t.Errorf("%d bytes without any use", bytes)
	}
	a.NoteUsed(10)
	read := a.Widen(500, OneBatch, &s, demand, func(offset int64) bool { return offset < 400 || offset >= 700 })
	if read.From != 400 || read.Size/100 != 300 {
		t.Errorf("a hole in the cache is read with %+v", read)
	}
}
