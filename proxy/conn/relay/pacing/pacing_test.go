package pacing

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// writeTimes returns when each response of a burst is written. A response lists the partitions that have an error.
func writeTimes(burst ...string) (times []time.Duration) {
	var q Queue[rune]
	for position, response := range burst {
		for _, partition := range response {
			q.Add(partition, int64(position), 0)
		}
	}
	for now := time.Duration(0); len(times) < len(burst); {
		limit, next := q.Release(now)
		for int64(len(times)) < min(limit, int64(len(burst))) {
			times = append(times, now)
		}
		now = next
	}
	return times
}

func TestErrorsAreWrittenOneByOne(t *testing.T) {
	for name, c := range map[string]struct {
		burst []string
		want  []time.Duration
	}{
		"one partition":                         {[]string{"a", "a", "a"}, []time.Duration{0, Gap, 2 * Gap}},
		"successes wait only behind an error":   {[]string{"", "a", "", "a", ""}, []time.Duration{0, 0, 0, Gap, Gap}},
		"each partition gets one in time":       {[]string{"a", "b", "b", "a", "a"}, []time.Duration{0, 0, Gap, Gap, 2 * Gap}},
		"a partition's first error never waits": {[]string{"a", "a", "b", "a"}, []time.Duration{0, 0, 0, Gap}},
		"a response is written as a whole":      {[]string{"ab", "ab"}, []time.Duration{0, Gap}},
	} {
		if got := writeTimes(c.burst...); !slices.Equal(got, c.want) {
			t.Errorf("%s: written at %v, want %v", name, got, c.want)
		}
	}
}

func TestNoResponseIsHeldForLong(t *testing.T) {
	times := writeTimes(strings.Split(strings.Repeat("a", 500), "")...)
	if last := slices.Max(times); last != MaxHold {
		t.Errorf("the last response is written after %v, want %v", last, MaxHold)
	}
}

// The responses of a burst reach Oncegate one after the other, and each causes a call of Release.
func TestLaterErrorKeepsTheGap(t *testing.T) {
	var q Queue[rune]
	q.Add('a', 0, 0)
	q.Release(0)
	q.Add('a', 10, time.Millisecond)
	if limit, next := q.Release(time.Millisecond); limit != 10 || next != Gap {
		t.Errorf("the limit is %d until %v, want 10 until %v", limit, next, Gap)
	}
}
