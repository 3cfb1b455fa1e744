package kafka

import (
	"strings"
	"testing"
)

// A plan prints as the text that it was read from.
func TestPlanIsItsText(t *testing.T) {
	const text = "seed=7 limit=40 delay=20ms cut-before=0.05 lose-ack=0.1 delay-ack=0.2 freeze=0.01"
	if p := Plan(t, text); p.String() != text {
		t.Errorf("%q prints as %q", text, p)
	}
}

func TestParseNamesTheFault(t *testing.T) {
	for text, part := range map[string]string{
		"seed=x":                     "seed=x",
		"lost-ack=0.1":               "lose-ack",
		"lose-ack=1.5":               "between 0 and 1",
		"lose-ack=0.6 cut-after=0.6": "more than 1",
		"delay-ack=0.1":              "without a delay",
		"none=1":                     "unknown name",
	} {
		if _, err := parsePlan(text); err == nil || !strings.Contains(err.Error(), part) || !strings.Contains(err.Error(), text) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
