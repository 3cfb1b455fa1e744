package keystore

import (
	"bytes"
	"sync/atomic"
	"testing"

	"github.com/oncegate/oncegate/test/kit/redis"
)

// A key comes twice in a batch. It is claimed once, since two answers could differ. The model
// check of dedup/keys shows how that loses a record.
func TestKeyIsClaimedOnce(t *testing.T) {
	var claims atomic.Int64
	relay, err := redis.Relay(redis.Start(t).Addr, func(p redis.Piece) {
		claims.Add(int64(bytes.Count(p.Bytes, []byte(nameOf(batch(1, "a").Records[0].Key)))))
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { relay.Close() })
	s := open(t, nil, relay.Addr().String())
	s.claim(t, 1, "c")
	expect(t, "answers", s.claim(t, 2, "abcac"), "mine", "mine", "#1", "mine", "#1")
	if n := claims.Load(); n > 1 {
		t.Errorf("the key was claimed %d times", n)
	}
}

// Two records have keys of their own, but look the same in the log. They must be in one slot.
func TestRecordsThatLookTheSameAreClaimedTogether(t *testing.T) {
	s := open(t, nil, redis.Start(t).Addr)
	s.claim(t, 1, "e")
	b := batch(2, "abe")
	b.Records[2].Mark = b.Records[0].Mark
	if err := s.Claim(t.Context(), []*Batch{b}); err != nil {
		t.Fatal(err)
	}
	if b.Held[2] != b.Held[0] {
		t.Errorf("one is in %v, the other one in %v", b.Held[0].Slot, b.Held[2].Slot)
	}
}
