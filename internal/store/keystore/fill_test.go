package keystore

import (
	"testing"
	"time"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/ids/filling"
	"github.com/oncegate/oncegate/internal/ids/filling/refill"
)

// The topic has a to e. The store knows a and e, has b as pending, and lacks c. It has another copy of d.
func TestAReaderThatFollowsWritesOnlyWhatIsMissingOrPending(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		onlyFollows bool
		refused     string
		commands    []string
	}{
		"it follows":      {true, "", []string{"mget 5", "set nx", "eval"}},
		"without MGET":    {true, "mget", []string{"mget 5", "get", "get", "get", "get", "get", "set nx", "eval"}},
		"it closes a gap": {false, "", []string{"set nx", "set nx", "set nx", "set nx", "set nx", "eval"}},
	} {
		store := startService(t)
		store.refuse(c.refused)
		s := byHand(t, nil, store.addr)
		s.keep(t, 1, "a", 10)
		s.claim(t, 2, "b")
		s.keep(t, 3, "d", 2)
		s.keep(t, 4, "e", 14)
		x := IndexOf(&Store{s.backend}, &filling.Topic{ID: topic, Terms: refill.Terms{Window: time.Hour.Milliseconds()}})
		if err := x.Begin(t.Context(), []refill.Start{3: {Offset: 10, End: 10}}); err != nil {
			t.Fatal(err)
		}
		chunk := &refill.Chunk{Partition: 3, From: 10, To: 15, OnlyFollows: c.onlyFollows}
		for n, r := range batch(0, "abcde").Records {
			chunk.IDs = append(chunk.IDs, refill.ID{Key: r.Key, Place: keys.Place{Partition: 3, Offset: int64(10 + n), Sum: r.Sum}, At: time.Now().UnixMilli()})
		}
		store.commandsFor()
		if err := x.Add(t.Context(), chunk); err != nil {
			t.Fatal(name, err)
		}
		expect(t, name, store.commandsFor(), c.commands...)
		expect(t, name, byHand(t, nil, store.Addr).claim(t, 5, "abcde"), "@10", "@11", "@12", "@2", "@14")
		if first, later := chunk.IDs[0].Copy, chunk.IDs[3].Copy; first != refill.FirstCopy || later != refill.LaterCopy {
			t.Errorf("%s: the copies are %d and %d", name, first, later)
		}
		s.expectNoWarning(t)
	}
}
