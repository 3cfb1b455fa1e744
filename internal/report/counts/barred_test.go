package counts

import (
	"testing"
	"time"
)

func isFailing(all *Failures, now time.Time) bool {
	all.Sweep(now, time.Hour)
	for _, f := range all.All() {
		if !f.Since.IsZero() {
			return true
		}
	}
	return false
}

func TestWhoIsBarred(t *testing.T) {
	t.Parallel()
	start, to := time.Now(), Target{Client: "shop", Topic: "a"}
	for name, c := range map[string]struct {
		hasFailed, isBystander bool
		interest               Interest
		each, lasts            time.Duration
		failing                bool
	}{
		"after a failed write":            {hasFailed: true, each: 30 * time.Second, lasts: 5 * time.Minute, failing: true},
		"a client that only asks":         {interest: Possible, each: time.Second, lasts: time.Minute, failing: true},
		"a producer with a consumer's id": {isBystander: true, interest: Likely, each: time.Second, lasts: time.Minute, failing: true},
		"a consumer":                      {isBystander: true, interest: Possible, each: time.Second, lasts: time.Minute},
		"a producer that has finished":    {each: time.Second, lasts: time.Minute},
		"a topic that is being created":   {interest: Likely, each: time.Second, lasts: 5 * time.Second},
		"a monitor":                       {interest: Possible, each: 15 * time.Second, lasts: 5 * time.Minute},
	} {
		var all Failures
		if c.hasFailed {
			all.Fail(to, Failure{Last: start})
		}
		if c.isBystander {
			all.NoteBystander(to)
		}
		end := start.Add(c.lasts)
		for now := start; !now.After(end); now = now.Add(c.each) {
			all.Sweep(now, time.Hour)
			all.Bar(to, 1, c.interest, now)
		}
		if isFailing(&all, end) != c.failing {
			t.Errorf("%s: %+v", name, all.All())
		}
		if isFailing(&all, end.Add(failingFor+time.Second)) {
			t.Errorf("%s: it outlasts its client", name)
		}
	}
}

func TestHealthyMetadataEndsOnlyWhatMetadataHasShown(t *testing.T) {
	t.Parallel()
	var all Failures
	start, to := time.Now(), Target{Topic: "a"}
	all.Fail(to, Failure{Last: start})
	all.Admit(to)
	if !isFailing(&all, start) {
		t.Error("Metadata does not show that WRITE is missing")
	}
	all.Bar(to, 1, Unlikely, start.Add(failingFor))
	all.Admit(to)
	if isFailing(&all, start.Add(failingFor+time.Second)) {
		t.Errorf("%+v", all.All())
	}
}
