package retries

import (
	"testing"

	"github.com/oncegate/oncegate/dedup/stamp"
)

func TestResent(t *testing.T) {
	const start, second = 1_700_000_000_000, 1000
	batchOf := func(letters string) (all []stamp.Record) {
		for _, letter := range letters {
			all = append(all, stamp.Record{Sum: uint64(letter)})
		}
		return all
	}
	fails := func(client string) func(*Resent) {
		return func(r *Resent) { r.NoteFailure(client, start+second) }
	}
	for name, c := range map[string]struct {
		before  []string
		between func(*Resent)
		after   []string
		seconds int64
		found   int
	}{
		"after a failure":          {[]string{"abcd"}, fails("a"), []string{"ab", "cdx"}, 60, 4},
		"after an outage":          {[]string{"abcd"}, func(r *Resent) { r.NoteOutage(start) }, []string{"abcd"}, 60, 4},
		"without a failure":        {[]string{"abcd"}, func(*Resent) {}, []string{"abcd"}, 60, 0},
		"another client's failure": {[]string{"abcd"}, fails("b"), []string{"abcd"}, 60, 0},
		"long after a failure":     {[]string{"abcd"}, fails("a"), []string{"abcd"}, 3600, 0},
		"both after the failure":   {nil, fails("a"), []string{"abcd", "abcd"}, 60, 0},
		"a heartbeat":              {[]string{"a"}, fails("a"), []string{"a", "a", "a"}, 2, 0},
		"values that recur":        {[]string{"abcdefg", "abcd"}, fails("a"), []string{"efg"}, 60, 0},
		"a burst":                  {nil, fails("a"), []string{"aabbcc"}, 2, 0},
	} {
		var r Resent
		for _, letters := range c.before {
			r.Acknowledge(place, batchOf(letters), start)
		}
		c.between(&r)
		found := 0
		for _, letters := range c.after {
			n, _ := r.Acknowledge(place, batchOf(letters), start+c.seconds*second)
			found += n
		}
		if found != c.found {
			t.Errorf("%s: found %d, want %d", name, found, c.found)
		}
	}
}

func TestBudget(t *testing.T) {
	var b Budget
	if !b.Takes(3*bytesPerSecond, 7) || b.Takes(1, 9) || b.Takes(maxBatchBytes+1, 10) {
		t.Error("a large batch is not paid for")
	}
	taken := 0
	for b.Takes(1, 10) {
		taken++
	}
	if taken != bytesPerSecond/minCharge {
		t.Errorf("%d small batches are taken in a second", taken)
	}
}
