package counts

import (
	"strconv"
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
		hasWritten             bool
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
		"a misspelt topic":                {interest: UntilSuccess, each: time.Second, lasts: time.Minute, failing: true},
		"a producer's former topic":       {hasWritten: true, interest: UntilSuccess, each: time.Second, lasts: time.Minute},
		"a producer's current topic":      {hasWritten: true, hasFailed: true, interest: UntilSuccess, each: time.Second, lasts: 5 * time.Minute, failing: true},
		"a monitor":                       {interest: Possible, each: 15 * time.Second, lasts: 5 * time.Minute},
	} {
		var all Failures
		if c.hasFailed {
			all.Fail(to, Failure{Last: start})
		}
		if c.isBystander {
			all.NoteBystander(to)
		}
		if c.hasWritten {
			all.NoteWriter(Target{Client: to.Client, Topic: "other"})
		}
		end := start.Add(c.lasts)
		for now := start; !now.After(end); now = now.Add(c.each) {
			all.Sweep(now, time.Hour)
			all.Bar(to, 1, -1, c.interest, now)
		}
		if isFailing(&all, end) != c.failing {
			t.Errorf("%s: %+v", name, all.All())
		}
		if isFailing(&all, end.Add(failingFor+time.Second)) {
			t.Errorf("%s: it outlasts its client", name)
		}
	}
}

func TestAGuessEndsWithItsReason(t *testing.T) {
	t.Parallel()
	var all Failures
	now, to := time.Now(), Target{Client: "shop", Topic: "a"}
	failsAfterAsking := func() bool {
		for range 2 * failingFor / time.Second {
			now = now.Add(time.Second)
			all.Bar(to, 1, -1, UntilSuccess, now)
		}
		return isFailing(&all, now)
	}
	if !failsAfterAsking() {
		t.Error("a producer without any success does not count")
	}
	all.NoteWriter(to)
	if failsAfterAsking() {
		t.Errorf("it still counts after a success: %+v", all.All())
	}
}

func TestTheWritersAreLimited(t *testing.T) {
	t.Parallel()
	var all Failures
	for n := range 2 * maxInSet {
		client := Target{Client: strconv.Itoa(n)}
		all.NoteWriter(client)
		all.NoteWriter(client)
		if !all.writers[client] || len(all.writers) != min(n+1, maxInSet) {
			t.Fatalf("client %d: known %t, among %d", n, all.writers[client], len(all.writers))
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
	all.Bar(to, 1, -1, Unlikely, start.Add(failingFor))
	all.Admit(to)
	if isFailing(&all, start.Add(failingFor+time.Second)) {
		t.Errorf("%+v", all.All())
	}
}
