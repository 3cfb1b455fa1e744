package match

import (
	"regexp"
	"testing"
)

func TestNoPatternOfAConsumerTakesInTheConflicts(t *testing.T) {
	t.Parallel()
	for source, pattern := range map[string]string{"payments": ".*payments", "payments-eu": "payments-.*", "Orders.V1": `.*\.V1`} {
		if own := OwnLetters(source); regexp.MustCompile(pattern).MatchString(own) {
			t.Errorf("%s matches %s", pattern, own)
		}
		for _, name := range AllOwnLetters(source) {
			if SourceOf(name) != source || Topics("*").Has(name) {
				t.Errorf("%s is of %s; a rule applies to it: %t", name, SourceOf(name), Topics("*").Has(name))
			}
		}
	}
}
