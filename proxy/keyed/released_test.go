package keyed

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/store/redisstore"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// The released names reach the table, and its results come back in the released fields.
func TestReleasedNames(t *testing.T) {
	k, err := New(Config{Rules: []Rule{}, Window: time.Hour, Bytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	first := &Batch{Rule: &Rule{}, Records: []keys.Record{{Key: keys.Key{1}}}}
	second := &Batch{Rule: &Rule{}, Records: []keys.Record{{Key: keys.Key{2}}, {Key: keys.Key{1}}}}
	k.Look([]*Batch{first, second})
	if !k.SubmitUnknown(first, nil) || k.Stats().Pending != 1 {
		t.Fatalf("a new key is not claimed: %+v", first.Verdict)
	}
	k.Acknowledged(first, 7)
	if k.SubmitUnknown(second, nil) || k.Stats().Pending != 0 {
		t.Fatalf("a batch with a known key is decided: %+v", second.Verdict)
	}
	if v := k.Submit(second, nil); len(v.Write) != 1 || v.Write[0] != 0 {
		t.Errorf("the records %v are written, want only the first", v.Write)
	}
}

// Abandon frees the ids in a shared store, so that another Oncegate claims them for its own slot.
func TestAbandonFreesSharedIDs(t *testing.T) {
	addr := redis.Start(t).Addr
	open := func() *Keys {
		store, err := redisstore.Open(redisstore.Config{Addresses: []string{addr}, Window: time.Hour, Bytes: 1 << 20, Log: zap.NewNop(), Timeout: wait.Limit})
		if err != nil {
			t.Fatal(err)
		}
		k, err := New(Config{Rules: []Rule{}, Window: time.Hour, Bytes: 1 << 20, Store: store})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(k.Close)
		return k
	}
	claim := func(k *Keys, producer int64) *Batch {
		kb := &Batch{Rule: &Rule{}, Records: []keys.Record{{Key: keys.Key{1}}}, Mine: keys.Slot{ProducerID: producer}}
		if _, err := k.Claim(t.Context(), []*Batch{kb}); err != nil {
			t.Fatal(err)
		}
		return kb
	}
	k, other := open(), open()
	first := claim(k, 1)
	first.Verdict = k.Submit(first, nil)
	if !first.Claimed || claim(other, 2).Claimed {
		t.Fatal("the id is not pending in the first slot")
	}
	if n := first.Abandon(k); n != 1 {
		t.Errorf("%d ids are abandoned, want 1", n)
	}
	wait.Until(t, "the id is free", func() bool { return claim(other, 2).Claimed })
}
