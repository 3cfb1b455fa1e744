package config

import (
	"fmt"
	"strings"
	"testing"
)

// The work to read rules grows no faster than their number. Each comparison of two rules allocates, so
// allocations measure it without a clock.
func TestManyRules(t *testing.T) {
	for _, form := range []string{"topic-%d", "team-%d-*", "*-team-%d", "payments-*-%d-*"} {
		work := func(rules int) float64 {
			var text strings.Builder
			for i := range rules {
				fmt.Fprintf(&text, form+" key enforce\n", 10_000+i)
			}
			fmt.Fprintf(&text, form+" key observe\n", 10_000+rules/2)
			return testing.AllocsPerRun(1, func() {
				_, faults := parseRules("RULES", text.String(), nil)
				if len(faults) != 1 || !strings.Contains(faults[0], fmt.Sprintf("since rule %d names", rules/2+1)) {
					t.Errorf("%s: %v", form, faults)
				}
			})
		}
		if few, many := work(100), work(1000); many > 12*few {
			t.Errorf("%s: 100 rules take %.0f allocations, 1,000 take %.0f", form, few, many)
		}
	}
}
