package stamp

import (
	"testing"

	"github.com/oncegate/oncegate/test/kit/tier"
)

// A client gives up before the broker has answered. So a batch and its retries are in flight
// at the same time.
func TestModelCheckOfLateAnswers_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	s := small{name: "grouped anew", programs: []string{"a b", "b"}, faults: 2, ends: 1}
	if r := s.check(25_000); r.Fault != "" {
		t.Fatal(r)
	}
}
