package emulate

import "testing"

// After a restart, a batch is looked for in the log. Whatever is found, it is not looked for again.
func TestSearchEnds(t *testing.T) {
	for name, c := range map[string]struct {
		newer int32 // batches behind it that were found before
		last  int32 // of the batch in the log
		code  int16
	}{
		"the same batch":         {0, 9, codeNone},
		"only a part of it":      {0, 3, codeOutOfOrderSequence},
		"behind five newer ones": {retained, 9, codeNone},
	} {
		var p Partition
		p.Open(100, 0)
		for i := range c.newer {
			b := Batch{First: 10 + i, Last: 10 + i}
			p.Submit(b, false, 0)
			p.Found(b, int64(b.First), 0)
		}
		retry := Batch{Last: 9}
		if v := p.Submit(retry, false, 0); v.Kind != Search {
			t.Errorf("%s: %+v, want a search", name, v)
		}
		p.Found(Batch{Last: c.last}, 0, 0)
		if v := p.Submit(retry, false, 0); v.Kind != Answer || v.Code != c.code {
			t.Errorf("%s: %+v, want the answer %d", name, v, c.code)
		}
	}
}

// Nobody can tell whether a batch is stored. The caller has to learn that at the batch's retry, so
// that it can refuse it. The batches behind it may come before the retry.
func TestRetryAfterGivingUp(t *testing.T) {
	for behind := range int32(3) {
		var p Partition
		p.Open(100, 0)
		p.Stored(Batch{}, 100, 0)
		lost := Batch{First: 1, Last: 1}
		p.Lost(lost, true, 0)
		for i := range behind {
			b := Batch{First: 2 + i, Last: 2 + i}
			if v := p.Submit(b, true, 0); v.Kind == Search {
				p.GiveUp(v.Batch, 0)
			}
			if v := p.Submit(b, true, 0); v.Code != codeOutOfOrderSequence {
				t.Errorf("%d behind it: %+v, want a refusal", behind, v)
			}
		}
		if v := p.Submit(lost, true, 0); v.Kind != Search || v.Batch != lost {
			t.Errorf("%d behind it: %+v, want a search", behind, v)
		}
		p.GiveUp(lost, 0)
		if v := p.Submit(lost, true, 0); v.Kind != Write {
			t.Errorf("%d behind it: %+v, want the search to end", behind, v)
		}
	}
}

// A producer was forgotten, and comes back with two batches. The broker refuses the first. If the
// second were stored, the first would never be.
func TestNoGapAfterIdleTime(t *testing.T) {
	t.Run("absent", func(t *testing.T) { noGap(t, func(p *Partition, b Batch) { p.Absent(b, 1, Settle, Settle) }) })
	t.Run("the log can't be read", func(t *testing.T) { noGap(t, func(p *Partition, b Batch) { p.GiveUp(b, Settle) }) })
}

func noGap(t *testing.T, search func(*Partition, Batch)) {
	var p Partition
	p.Open(0, 0)
	p.Stored(Batch{}, 0, 0)
	p.Sweep(Settle)
	first, second := Batch{First: 1, Last: 1}, Batch{First: 2, Last: 2}
	p.Submit(first, false, Settle)
	search(&p, first)
	if v := p.Submit(second, false, Settle); v.Code != codeOutOfOrderSequence {
		t.Errorf("%+v, want a refusal", v)
	}
	for _, b := range []Batch{first, second} {
		if v := p.Submit(b, false, Settle); v.Kind != Write {
			t.Errorf("%+v: %+v, want it to be written", b, v)
		}
		p.Stored(b, int64(b.First), Settle)
	}
}
