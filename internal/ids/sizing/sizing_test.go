package sizing

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/dedup/ids"
)

// Parts must agree with what the real memory keeps.
func TestPartsAreThoseOfTheMemory(t *testing.T) {
	t.Parallel()
	const room, window = 3000, 1000
	for _, rates := range [][]int{{1}, {12}, {1, 1}, {1, 10}, {10, 5, 0}, {20, 1, 4}} {
		m := ids.NewMemory(room, 0)
		terms, wanted := make([]ids.Terms, len(rates)), make([]float64, len(rates))
		for i, rate := range rates {
			terms[i], wanted[i] = ids.Terms{ID: uint64(i), Window: ids.ForEver}, float64(rate*window)
		}
		m.SetRules(terms, func(topic string) int { return len(topic) - 1 }, 0)
		for i := range rates {
			m.Meet([16]byte{byte(i + 1)}, strings.Repeat("t", i+1), ids.ForEver)
		}
		for n, now := uint64(0), int64(0); now < window; now++ {
			for i, rate := range rates {
				for range rate {
					n++
					m.Add([16]byte{byte(i + 1)}, ids.ID{n * 0x9e3779b97f4a7c15, n}, ids.Place{})
				}
			}
		}
		for i, part := range Parts(wanted, room*ids.IDBytes) {
			if kept := m.Shares()[i].Len(); math.Abs(part*wanted[i]-float64(kept)) > 2 {
				t.Errorf("rates %v: rule %d keeps %d keys, not %.0f", rates, i, kept, part*wanted[i])
			}
		}
	}
}

func TestAdvice(t *testing.T) {
	t.Parallel()
	const day = 86_400_000 // at 1,000 a second
	var mib int64
	advice := Advice(day, false)
	if _, err := fmt.Sscanf(advice, "set IDEMPOTENCY_BYTES=%dMiB", &mib); err != nil || Parts([]float64{day}, mib<<20)[0] < 1 || !strings.Contains(advice, "15 GB of memory in Redis") {
		t.Errorf("a day: %s (%v)", advice, err)
	}
	if advice := Advice(100*day, false); strings.Contains(advice, "MiB") || !strings.Contains(advice, "Kvrocks") {
		t.Errorf("more than the setting allows: %s", advice)
	}
	if advice := Advice(day, true); strings.Contains(advice, "IDEMPOTENCY_STORE") {
		t.Errorf("observed keys are never in a store: %s", advice)
	}
}

func TestTime(t *testing.T) {
	t.Parallel()
	for d, want := range map[time.Duration]string{0: "less than a second", 90 * time.Second: "90 s", 1677 * time.Second: "28 min", 150 * time.Minute: "2.5 h", 168 * time.Hour: "168 h"} {
		if got := Time(d); got != want {
			t.Errorf("%v is %q, want %q", d, got, want)
		}
	}
}
