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
	if len(all.known) != maxFailures || len(all.topics) != maxFailures {
		t.Errorf("%d failures and %d topics are kept", len(all.known), len(all.topics))
	}
}

func TestAFailureLastsUntilTheNextAttemptIsOverdue(t *testing.T) {
	t.Parallel()
	const mended = 2 * time.Minute
	start, to := time.Now(), Target{Topic: "a"}
	for name, c := range map[string]struct {
		errors           int
		each, causeLasts time.Duration // the second counts from the last error
		endsAfter        time.Duration
	}{
		"a single error":            {1, 0, time.Hour, failingFor},
		"a busy writer stops":       {100, time.Second, time.Hour, stoppedAfter},
		"a rare writer stops":       {2, 4 * time.Minute, time.Hour, 6*time.Minute + stoppedAfter},
		"a rare writer's is mended": {2, 4 * time.Minute, mended, mended + stoppedAfter},
	} {
		var all Failures
		last := start
		for n := range c.errors {
			last = start.Add(time.Duration(n) * c.each)
			all.Sweep(last, time.Hour)
			all.Fail(to, Failure{Last: last})
		}
		after := time.Duration(0)
		for ; after < time.Hour && isFailing(&all, last.Add(after+time.Second)); after += time.Second {
			if now := last.Add(after); after <= c.causeLasts && len(all.AwaitingAttempt(now)) > 0 {
				all.Confirm(to, now)
			}
		}
		if after != c.endsAfter {
			t.Errorf("%s: it ends after %v", name, after)
		}
	}
}
