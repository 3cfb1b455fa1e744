package idtable

import (
	"fmt"
	"hash/crc32"
	"hash/fnv"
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

func TestOptionsInPartsMeanTheSameAsTheirFields(t *testing.T) {
	t.Parallel()
	const parts = "json:id compacted=enforce dead-letter=kept"
	wantSum := crc32.ChecksumIEEE(fmt.Appendf(nil, "[{a %d  false}{%q 0 false false}] 1h0m0s", records.ByParts, parts))
	wantID := fnv.New64a()
	fmt.Fprintf(wantID, `"a" %d "" "json:id compacted=enforce" false`, records.ByParts)
	for _, r := range []Rule{{Parts: "json:id", OnCompacted: true, DeadLetter: "kept"}} {
		r.Topics, r.By = "a", records.ByParts
		if id := r.Identity([16]byte{}); id.Parts != "json:id" || !id.OnCompacted || r.DeadLetter != "kept" {
			t.Errorf("%+v has the identity %+v, and dead letters in %q", r, id, r.DeadLetter)
		}
		if sum([]Rule{r}, time.Hour) != wantSum || r.id() != wantID.Sum64() {
			t.Errorf("%+v has another sum or id than in 0.4.0", r)
		}
	}
}
