package counts

import (
	"testing"
	"time"
)

func TestFailuresEnd(t *testing.T) {
	t.Parallel()
	start, to, beside := time.Now(), Target{Topic: "a"}, Target{Topic: "a", Partition: 1}
	for name, c := range map[string]struct {
		success         Target
		after           time.Duration
		failing, listed bool
	}{
		"a success":                    {to, 0, false, true},
		"another partition, just now":  {beside, movedOnAfter, true, true},
		"another partition since then": {beside, 2 * movedOnAfter, false, true},
		"another topic":                {Target{}, failingFor, true, true},
		"no further attempt":           {Target{}, 2 * failingFor, false, true},
		"long ago":                     {Target{}, 2 * time.Hour, false, false},
	} {
		var all Failures
		all.Fail(to, Failure{Last: start})
		all.Succeed(c.success)
		all.Sweep(start.Add(c.after), time.Hour)
		f, listed := all.All()[to]
		if listed != c.listed || f.Since.IsZero() == c.failing || all.NoteAnswer() != c.failing {
			t.Errorf("%s: %+v", name, f)
		}
	}
}

func TestFailuresAreBounded(t *testing.T) {
	t.Parallel()
	var all Failures
	for n := range 2 * maxFailures {
		all.Fail(Target{Topic: string(rune(n))}, Failure{Last: time.Now()})
	}
	if len(all.known) != maxFailures || len(all.movedOn) != maxFailures {
		t.Errorf("%d failures and %d topics are kept", len(all.known), len(all.movedOn))
	}
}
