package stamp

import (
	"math"
	"slices"
	"testing"

	"github.com/oncegate/oncegate/test/kit/tier"
)

// An attempt counts in the table's size for as long as it is kept, and never takes the room of a receipt.
func TestAttemptsAreBoundedAndReleased(t *testing.T) {
	t.Parallel()
	const failedAt, withCopy, withAttempt = 5, 2, 13
	for name, c := range map[string]struct {
		limit int
		then  func(*Table, *Copy)
		size  int
	}{
		"kept":          {withAttempt, func(t *Table, _ *Copy) { t.SweepAttempts(failedAt, withAttempt) }, withAttempt},
		"kept twice":    {99, func(t *Table, c *Copy) { t.KeepAttempt(c, make([]byte, 10*RecordBytes), failedAt, 99) }, withAttempt},
		"no room":       {withAttempt - 1, func(*Table, *Copy) {}, withCopy},
		"room is gone":  {withAttempt, func(t *Table, _ *Copy) { t.SweepAttempts(0, withCopy); t.Sweep(0, withCopy) }, withCopy},
		"too old":       {withAttempt, func(t *Table, _ *Copy) { t.SweepAttempts(failedAt+1, withAttempt) }, withCopy},
		"taken":         {withAttempt, func(t *Table, c *Copy) { t.TakeAttempt(c, c.Records) }, withCopy},
		"another retry": {withAttempt, func(t *Table, c *Copy) { t.TakeAttempt(c, []Record{parse("b")}) }, withAttempt},
		"copy ended":    {withAttempt, (*Table).Close, 0},
	} {
		table := NewTable()
		open := table.Open(Place{Client: "app"}, Slot{ProducerID: 1}, Taken, -1, 0)
		table.Read(open, []Record{parse("a")})
		table.KeepAttempt(open, make([]byte, 10*RecordBytes), failedAt, c.limit)
		c.then(table, open)
		if table.size != c.size {
			t.Errorf("%s: the size is %d, want %d", name, table.size, c.size)
		}
		if isKept := table.TakeAttempt(open, []Record{parse("a")}) != nil; isKept != (c.size == withAttempt) {
			t.Errorf("%s: the attempt is kept: %t", name, isKept)
		}
	}
}

// sharing is the part of a world in which each batch gets a slot that its retry may only read.
type sharing struct {
	shared   bool
	attempts []*request // the table keeps an index into it, in place of the bytes
	// hasPartialRetry says that a retry with only some records of its attempt has found the slot empty.
	hasPartialRetry bool
	resent          string // an attempt that was sent again by a retry that lacks some of its records
}

// keepAttempt gives the table a request that has got no response, once that has an open copy.
func (w *world) keepAttempt(r *request) {
	if w.shared && r.lost && r.Copy != nil && w.bug != emptyIsFinal {
		attempt := *r
		w.attempts = append(w.attempts, &attempt)
		w.table.KeepAttempt(r.Copy, []byte{byte(len(w.attempts) - 1)}, 0, math.MaxInt)
	}
}

// resend adds what may happen to the attempt that a retry sends again.
func (w *world) resend(r *request, add func(string, func())) {
	batch := r.attempt
	attempt := w.attempts[batch[0]]
	add("the broker gets the first attempt again", func() {
		for _, i := range attempt.sent {
			if !slices.ContainsFunc(r.records, func(own Record) bool { return own.Sum == attempt.records[i].Sum }) {
				w.resent = attempt.content(w.procs[attempt.proc])
			}
		}
		w.store(attempt)
		r.attempt = nil
		w.submit(r)
	})
	if w.faults > 0 {
		add("the first attempt is sent again, and the connection breaks", func() {
			w.faults--
			w.strays = append(slices.Clone(w.strays), attempt)
			w.table.KeepAttempt(r.searched, batch, 0, math.MaxInt)
			r.attempt = nil
			r.answer(tryAgain)
		})
	}
}

// Whenever a first attempt arrives, its whole retry is stored once. Oncegate never sends a record again that nobody has retried.
// Each of the two stops holding if its rule is taken away.
func TestModelCheckOfSharedSlots_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	for planted, s := range map[bug]small{
		emptyIsFinal:    {name: "one producer", programs: []string{"a b"}, faults: 3, ends: 2, slow: true},
		anyRetryResends: {name: "a newer value", programs: []string{"k:1 a", "k:2", "a"}, faults: 3, inTurn: true},
	} {
		s.shared = true
		if r := s.check(0); !r.All {
			t.Errorf("%s: %v", s.name, r)
		} else {
			t.Logf("%s: %v", s.name, r)
		}
		s.bug = planted
		if r := s.check(0); r.Fault == "" {
			t.Errorf("%s: the planted bug is not found in %v", s.name, r)
		} else {
			t.Logf("%s: found %v", s.name, r)
		}
	}
}
