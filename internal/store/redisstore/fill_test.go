package redisstore

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/ids/filling"
	"github.com/oncegate/oncegate/internal/ids/filling/refill"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tap"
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
		s := byHand(t, allowMSETEX, store.addr)
		s.keep(t, 1, "a", 10)
		s.claim(t, 2, "b")
		s.keep(t, 3, "d", 2)
		s.keep(t, 4, "e", 14)
		x, chunk := beginIndex(t, s), chunkOf("abcde", c.onlyFollows)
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

// The replica is real, and skips each MSETEX since it has no such command. The control is one that has it.
func TestAReplicaWithoutMSETEXTakesOver(t *testing.T) {
	t.Parallel()
	if !redis.Chosen().HasMSETEX() {
		t.Skip("the master needs MSETEX")
	}
	for _, isOlder := range []bool{true, false} {
		var settings []string
		if isOlder {
			settings = []string{"--rename-command", "msetex", ""}
		}
		master, replica := redis.Start(t), redis.Start(t, settings...)
		replica.Follow(t, master)
		var leadsTo atomic.Pointer[redis.Server]
		leadsTo.Store(master)
		s := byHand(t, allowMSETEX, tap.Listen(t, "127.0.0.1:0", func() string { return leadsTo.Load().Addr }, tap.Join))
		s.keep(t, 1, "ab", 10)
		x := beginIndex(t, s)
		if err := x.Add(t.Context(), chunkOf("ab", true)); err != nil {
			t.Fatal(err)
		}
		master.Do(t, "set", "the last write", "replicated")
		replica.Await(t, "replicated", "get", "the last write")
		master.Kill()
		replica.Do(t, "replicaof", "no", "one")
		leadsTo.Store(replica)
		s.awaitUp(t)

		want := map[bool]int64{true: 10, false: 12}[isOlder]
		if bookmarks, err := x.Bookmarks(t.Context(), 4); err != nil || bookmarks[3] != want || (s.Stats().Losses > 0) != isOlder {
			t.Errorf("older: %t; the bookmarks are %v, %v; %+v", isOlder, bookmarks, err, s.Stats())
		}
	}
}

func TestAProxyThatHangsUpOnMGET(t *testing.T) {
	t.Parallel()
	store := startService(t)
	store.behave(func(_ int, command []string) []string {
		if command[0] == "mget" {
			return nil
		}
		return withMSETEX(command)
	})
	x := beginIndex(t, byHand(t, allowMSETEX, store.addr))
	if first, second := x.Add(t.Context(), chunkOf("ab", true)), x.Add(t.Context(), chunkOf("ab", true)); first == nil || second != nil {
		t.Errorf("%v, and then %v", first, second)
	}
}

// beginIndex returns an index whose partition 3 has a bookmark at offset 10, which is its end.
func beginIndex(t *testing.T, s *opened) filling.Index {
	t.Helper()
	x := IndexOf(&Store{s.backend}, &filling.Topic{ID: topic, Window: time.Hour.Milliseconds()})
	if err := x.Begin(t.Context(), []refill.Start{3: {Offset: 10, End: 10}}); err != nil {
		t.Fatal(err)
	}
	return x
}

// chunkOf returns the records that follow this bookmark, with an id for each letter.
func chunkOf(letters string, onlyFollows bool) *refill.Chunk {
	c := &refill.Chunk{Partition: 3, From: 10, To: 10, OnlyFollows: onlyFollows}
	for _, r := range batch(0, letters).Records {
		c.IDs = append(c.IDs, refill.ID{Digest: r.ID, Place: ids.Place{Partition: 3, Offset: c.To, Sum: r.Sum}, At: time.Now().UnixMilli()})
		c.To++
	}
	return c
}
