package redisstore

import (
	"testing"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// Three claims have reached the store, and their answers are lost. Only one of their slots is surely empty.
func TestUnansweredClaimIsWithdrawn(t *testing.T) {
	addr := redis.Start(t).Addr
	s, other := open(t, nil, addr), open(t, nil, addr)
	alone, withRival, forwarded := s.insist(t, 1, "a"), s.insist(t, 2, "b"), s.insist(t, 3, "c")
	expect(t, "before", other.claim(t, 4, "abc"), "#1", "#2", "#3")
	join := &WriterCount{Slot: withRival.Slot, Change: func(w ids.Writers) ids.Writers { return w.Join(false) }}
	if err := other.CountWriters(t.Context(), []*WriterCount{join}); err != nil {
		t.Fatal(err)
	}

	all := []*Batch{alone, withRival, forwarded}
	for _, b := range all {
		b.Unsure, b.NeedsAnswer = true, b != forwarded
	}
	s.noteUnanswered(all)
	wait.Until(t, "the first id is free", func() bool { return other.claim(t, 5, "a")[0] != "#1" })
	expect(t, "the other ids", other.claim(t, 6, "bc"), "#2", "#3")
}
