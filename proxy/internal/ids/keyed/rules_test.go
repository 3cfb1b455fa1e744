package keyed

import (
	"fmt"
	"hash/crc32"
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/records"
)

// During an upgrade, Oncegates with equal settings must have equal numbers.
func TestTheSumOfRulesIsThatOfEarlierReleases(t *testing.T) {
	t.Parallel()
	type released struct {
		Topics  string
		By      records.By
		Header  string
		Observe bool
	}
	want := crc32.ChecksumIEEE(fmt.Append(nil, []released{{"a*", records.ByHeader, "id", false}, {"b", records.ByKey, "", true}}, time.Hour))
	rules := []Rule{{Topics: "a*", Header: "id"}, {Topics: "b", By: records.ByKey, Observe: true}}
	if got := newRules(rules, time.Hour).sum; got != want {
		t.Errorf("%d, want %d", got, want)
	}
	if rules[0].Deliveries = "try"; newRules(rules, time.Hour).sum == want {
		t.Error("other delivery headers give the same sum")
	}
}

func TestEachOptionChangesTheSumOfRules(t *testing.T) {
	t.Parallel()
	seen := map[uint32]Rule{}
	for _, r := range []Rule{{}, {Parts: "json:id"}, {Parts: "json:ID"}, {Window: time.Minute}, {Window: time.Second}, {RejectConflicts: true}, {RejectMissing: true}} {
		got := sum([]Rule{r}, time.Hour)
		if other, taken := seen[got]; taken {
			t.Errorf("%+v has the sum of %+v", r, other)
		}
		seen[got] = r
	}
}
