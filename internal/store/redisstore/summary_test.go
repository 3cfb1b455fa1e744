package redisstore

import (
	"testing"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// Another Oncegate recognises a retry that has exactly the ids of a claim, and no other.
func TestSummary(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	owner, other := open(t, nil, server.Addr), open(t, nil, server.Addr)
	owner.store(t, 9, "s", 40)
	plain, withRepeat, withoutID, withRead := batch(1, "abc"), batch(2, "dse"), batch(3, "fg"), batch(4, "h")
	withoutID.Records[1].ID = ids.ID{}
	plain.LeavesSummary, withRepeat.LeavesSummary, withoutID.LeavesSummary = true, true, true
	if err := owner.Claim(t.Context(), []*Batch{plain, withRepeat, withoutID, withRead}); err != nil {
		t.Fatal(err)
	}
	nextSlot, laterClaim := *plain, *plain
	nextSlot.Slot.First += 3
	laterClaim.At++
	for _, c := range []struct {
		name  string
		first *Batch
		retry string
		want  bool
	}{
		{"the same ids", plain, "abc", true},
		{"a part", plain, "ab", false},
		{"another order", plain, "bac", false},
		{"as many other ids", plain, "abx", false},
		{"another slot", &nextSlot, "abc", false},
		{"another claim of the slot", &laterClaim, "abc", false},
		{"a known repeat is not in the slot", withRepeat, "de", true},
		{"a record without an id is", withoutID, "f", false},
		{"a user with READ leaves no summary", withRead, "h", false},
	} {
		var written []ids.ID
		for _, r := range batch(0, c.retry).Records {
			written = append(written, r.ID)
		}
		got, err := other.IsWholeClaim(t.Context(), &ids.Claim{Slot: c.first.Slot, At: c.first.At}, written)
		if got != c.want || err != nil {
			t.Errorf("%s: %v, %v", c.name, got, err)
		}
	}
}
