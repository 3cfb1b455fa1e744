package redisstore

import (
	"testing"

	"github.com/oncegate/oncegate/test/kit/redis"
)

// An id comes twice in a batch. It is claimed once, since two answers could differ. The model
// check of dedup/ids shows how that loses a record.
func TestIDIsClaimedOnce(t *testing.T) {
	store := startService(t)
	s := byHand(t, allowMSETEX, store.addr)
	expect(t, "in a group", s.claim(t, 1, "cdc"), "mine", "mine", "mine")
	expect(t, "its commands", store.commandsFor(), "msetex 2 nx")
	expect(t, "beside a repeat", s.claim(t, 2, "abcac"), "mine", "mine", "#1", "mine", "#1")
	expect(t, "the group sets nothing", store.commandsFor(), "msetex 3 nx", "set nx", "set nx", "set nx")
}

// Two records have ids of their own, but look the same in the log. They must be in one slot.
func TestRecordsThatLookTheSameAreClaimedTogether(t *testing.T) {
	s := open(t, nil, redis.Start(t).Addr)
	s.claim(t, 1, "e")
	b := batch(2, "abe")
	b.Records[2].Fingerprint = b.Records[0].Fingerprint
	if err := s.Claim(t.Context(), []*Batch{b}); err != nil {
		t.Fatal(err)
	}
	if b.Held[2] != b.Held[0] {
		t.Errorf("one is in %v, the other one in %v", b.Held[0].Slot, b.Held[2].Slot)
	}
}
