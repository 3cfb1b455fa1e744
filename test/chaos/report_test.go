package chaos

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/figures"
)

// String returns an outcome's line for the terminal.
func (o outcome) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%-62s %3d strikes", o.name, o.strikes)
	if o.partial > 0 {
		fmt.Fprintf(&b, " (%d not at every lane)", o.partial)
	}
	for _, v := range o.pairs {
		fmt.Fprintf(&b, " | %s: control %d twice; %v", v.mode, v.control.TooMany(), v)
	}
	return b.String()
}

// String returns a verdict in a few words.
func (v verdict) String() string {
	r := v.through
	switch {
	case !v.ok():
		return fmt.Sprintf("of %d lost %d, duplicated %d, reordered %d, wrong offset %d, answers out of order %d, unacknowledged %d, successes unread %d",
			r.Sent, r.Missing(), r.TooMany(), r.Reordered, r.WrongOffset, r.AnswersOutOfOrder, r.Sent-r.Acked, v.unread)
	case !v.proves():
		return "proves nothing"
	}
	return "once"
}

// totals sums up runs.
type totals struct {
	strikes, pairs, proved           int
	records, lost, twice, inControls int64
}

// add prints an outcome, and counts it.
func (s *totals) add(o outcome) {
	fmt.Println(o)
	s.strikes += o.strikes
	for _, v := range o.pairs {
		s.pairs++
		if v.proves() {
			s.proved++
		}
		s.records += v.through.Sent
		s.lost += v.through.Missing()
		s.twice += v.through.TooMany()
		s.inControls += v.control.TooMany()
	}
}

// finish prints the totals. Some faults are harmless even without Oncegate, but most must not be.
func (s *totals) finish(t *testing.T) {
	figures.Printf("%s: %d faults, %d records, %d lost, %d stored twice (controls: %d)", t.Name(), s.strikes, s.records, s.lost, s.twice, s.inControls)
	if *only == "" && 2*s.proved <= s.pairs {
		t.Errorf("only %d of %d controls stored records twice, so the test has shown too little", s.proved, s.pairs)
	}
}
