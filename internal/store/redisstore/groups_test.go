package redisstore

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// service is a relay before a server. It keeps the commands that it has seen.
type service struct {
	*redis.Server
	addr string
	edit atomic.Pointer[func(connection int, command []string) []string]

	mu   sync.Mutex
	seen [][]string
}

// startService returns a service that has MSETEX: the server's own, if there is one.
func startService(t *testing.T) *service {
	s := &service{Server: redis.Start(t)}
	s.behave(func(_ int, command []string) []string { return withMSETEX(command) })
	s.addr = redis.Edit(t, s.Addr, func(connection int, command []string) []string {
		s.mu.Lock()
		s.seen = append(s.seen, command)
		s.mu.Unlock()
		return (*s.edit.Load())(connection, command)
	})
	return s
}

func allowMSETEX(c *Config) { c.MSETEX = true }

func withMSETEX(command []string) []string {
	if redis.Chosen().HasMSETEX() {
		return command
	}
	return redis.Whole.Script(command)
}

func (s *service) behave(edit func(connection int, command []string) []string) { s.edit.Store(&edit) }

// refuse makes the service answer that it does not know a command.
func (s *service) refuse(name string) {
	s.behave(func(_ int, command []string) []string {
		if command[0] == name {
			return []string{"no-such-command"}
		}
		return withMSETEX(command)
	})
}

// commandsFor returns the commands for ids that have come since the last call, such as "set nx" or "msetex 3".
func (s *service) commandsFor() (all []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isID := func(word string) bool { return len(word) == nameLen && strings.HasPrefix(word, prefix+"\x00") }
	for _, command := range s.seen {
		if ids := len(slices.DeleteFunc(slices.Clone(command), func(word string) bool { return !isID(word) })); ids > 0 {
			text := command[0]
			if ids > 1 {
				text += fmt.Sprint(" ", ids)
			}
			if slices.Contains(command, "nx") || slices.Contains(command, "NX") {
				text += " nx"
			}
			all = append(all, text)
		}
	}
	s.seen = nil
	return all
}

func (s *opened) expectNoWarning(t *testing.T) {
	t.Helper()
	if stats := s.Stats(); stats.Errors > 0 || stats.Down || s.logged("refuses") {
		t.Errorf("%+v; the log has %v", stats, s.logs.All())
	}
}

// expectToldOfNoGroups checks that the log has that notice once, with a reason.
func (s *opened) expectToldOfNoGroups(t *testing.T, reason string) {
	t.Helper()
	told := s.logs.FilterMessage(notice.StoreHasNoGroups.Text).All()
	if len(told) != 1 || !strings.Contains(fmt.Sprint(told[0].ContextMap()["reason"]), reason) {
		t.Errorf("the log has %v", s.logs.All())
	}
}

// The control is a store that may use that command.
func TestMSETEXIsSentOnlyOnRequest(t *testing.T) {
	t.Parallel()
	for _, isAllowed := range []bool{false, true} {
		store := startService(t)
		s := byHand(t, func(c *Config) { c.MSETEX = isAllowed }, store.addr)
		s.keep(t, 1, "ab", 10)
		s.checkHealth(t.Context())
		if err := beginIndex(t, s).Add(t.Context(), chunkOf("ab", true)); err != nil {
			t.Fatal(err)
		}
		if _, err := Probe(t.Context(), s.cfg); err != nil {
			t.Fatal(err)
		}
		store.mu.Lock()
		seen := strings.ToLower(fmt.Sprint(store.seen))
		store.mu.Unlock()
		if strings.Contains(seen, "msetex") != isAllowed || !strings.Contains(seen, "mget") || s.logged("MSETEX") {
			t.Errorf("allowed: %t; the store has got %q, and the log has %v", isAllowed, seen, s.logs.All())
		}
	}
}

func TestIDsShareCommands(t *testing.T) {
	t.Parallel()
	store := startService(t)
	s := byHand(t, allowMSETEX, store.addr)
	s.keep(t, 1, "abc", 10)
	expect(t, "three ids", store.commandsFor(), "msetex 3 nx", "msetex 3")
	s.keep(t, 2, "d", 13)
	expect(t, "one id", store.commandsFor(), "set nx", "set")
	if err := s.Claim(t.Context(), []*Batch{many(0, maxGroup+1), batch(3, "ef")}); err != nil {
		t.Fatal(err)
	}
	expect(t, "two batches", store.commandsFor(), fmt.Sprint("msetex ", maxGroup, " nx"), "msetex 3 nx")
	expect(t, "for another process", byHand(t, nil, store.Addr).claim(t, 4, "acdf"), "@10", "@12", "@13", "#3")
	if names := store.Keys(t, prefix+"trial:*"); len(names) > 0 {
		t.Errorf("the rehearsals have left %s", names)
	}
}

// The entries are those of one SET for each id, and each has the lifetime of its own rule.
func TestGroupsWriteTheSameEntries(t *testing.T) {
	t.Parallel()
	var entries [2][]string
	for n := range entries {
		store := startService(t)
		if n == 1 {
			store.refuse("msetex")
		}
		s, exact, long := byHand(t, allowMSETEX, store.addr), batch(2, "cd"), batch(3, "ef")
		s.keep(t, 1, "ab", 10)
		exact.At, exact.Records[0].LongSum, long.At, long.Window = 1, ids.LongSum{1, 2, 3}, 2, 48*time.Hour
		if err := s.Claim(t.Context(), []*Batch{exact, long}); err != nil {
			t.Fatal(err)
		}
		for _, letter := range "abcdef" {
			name := nameOf(ids.ID{uint64(letter), 1})
			entries[n] = append(entries[n], fmt.Sprintf("%q for %v", store.Do(t, "get", name), store.TTL(t, name).Round(time.Hour)))
		}
	}
	expect(t, "in groups", entries[0], entries[1]...)
}

func TestOnlyOneOfTwoBatchesGetsAnID(t *testing.T) {
	t.Parallel()
	s, first, second := byHand(t, allowMSETEX, startService(t).addr), batch(1, "ab"), batch(2, "bc")
	if err := s.Claim(t.Context(), []*Batch{first, second}); err != nil {
		t.Fatal(err)
	}
	if first.Held[1].Slot != first.Slot || second.Held[0].Slot != first.Slot || second.Held[1].Slot != second.Slot {
		t.Errorf("%+v and %+v", first.Held, second.Held)
	}
}

func TestRepeatsEndTheGroupsForAWhile(t *testing.T) {
	t.Parallel()
	store := startService(t)
	s := byHand(t, allowMSETEX, store.addr)
	byHand(t, nil, store.Addr).keep(t, 1, "x", 7)
	expect(t, "with a repeat", s.claim(t, 2, "axb"), "mine", "@7", "mine")
	expect(t, "its commands", store.commandsFor(), "msetex 3 nx", "set nx", "set nx", "set nx")
	for n := range int64(lullLength) {
		s.claim(t, 3+n, string([]rune{'A' + rune(n), 'M' + rune(n)}))
		expect(t, "soon after it", store.commandsFor(), "set nx", "set nx")
	}
	s.claim(t, 20, "yz")
	expect(t, "later", store.commandsFor(), "msetex 2 nx")
}

// The control shows what a claim in a group would believe there.
func TestAServiceThatSplitsCommands(t *testing.T) {
	t.Parallel()
	for _, split := range []redis.MSETEX{{Shards: 2}, {Shards: 3, AnyCounts: true}} {
		store := startService(t)
		store.behave(func(_ int, command []string) []string { return split.Script(command) })
		s := byHand(t, allowMSETEX, store.addr)
		s.keep(t, 1, "abc", 10)
		expect(t, "commands", store.commandsFor(), "set nx", "set nx", "set nx", "set", "set", "set")
		other := byHand(t, allowMSETEX, store.addr)
		expect(t, "with a repeat", other.claim(t, 2, "dbe"), "mine", "@11", "mine")
		s.expectNoWarning(t)
		s.expectToldOfNoGroups(t, "hidden shards")

		if split.AnyCounts {
			control := byHand(t, allowMSETEX, store.addr)
			control.abilities.allCan = true
			control.abilities.hasGivenUp.Store(false)
			expect(t, "the control", control.claim(t, 3, "fbg"), "mine", "mine", "mine")
		}
	}
}

// A proxy that does not know a command may send it to the shard of its first argument.
func TestAServiceThatSendsAGroupToOneShard(t *testing.T) {
	t.Parallel()
	store := startService(t)
	store.behave(func(_ int, command []string) []string {
		if command = slices.Clone(command); command[0] == "msetex" {
			command[2] += " on the wrong shard"
		}
		return withMSETEX(command)
	})
	byHand(t, allowMSETEX, store.addr).keep(t, 1, "ab", 10)
	expect(t, "commands", store.commandsFor(), "set nx", "set nx", "set", "set")
}

// The claim has chosen a group when it gets a new connection, which splits commands.
func TestEachConnectionIsTried(t *testing.T) {
	t.Parallel()
	store := startService(t)
	s := byHand(t, allowMSETEX, store.addr)
	byHand(t, nil, store.Addr).keep(t, 1, "x", 7)
	s.claim(t, 2, "ab")
	expect(t, "at first", store.commandsFor(), "msetex 2 nx")

	// Another claim keeps the old connection busy.
	isHeld, release := make(chan struct{}), make(chan struct{})
	store.behave(func(_ int, command []string) []string {
		if slices.Contains(command, nameOf(ids.ID{'h', 1})) {
			close(isHeld)
			<-release
		}
		return redis.MSETEX{Shards: 2, AnyCounts: true}.Script(command)
	})
	var other sync.WaitGroup
	other.Go(func() { s.Claim(t.Context(), []*Batch{batch(3, "h")}) })
	<-isHeld
	expect(t, "on the new connection", s.claim(t, 4, "cx"), "mine", "@7")
	close(release)
	other.Wait()
	expect(t, "commands", store.commandsFor(), "set nx", "oncegate-no-group 2 nx", "set nx", "set nx")
	s.expectNoWarning(t)
}

func TestAStoreWithoutMSETEX(t *testing.T) {
	t.Parallel()
	store := startService(t)
	store.refuse("msetex")
	s := byHand(t, allowMSETEX, store.addr)
	s.keep(t, 1, "ab", 10)
	expect(t, "commands", store.commandsFor(), "set nx", "set nx", "set", "set")
	s.dropConnections()
	s.ping(t.Context())
	s.expectNoWarning(t)
	s.expectToldOfNoGroups(t, refusesMSETEX)

	store.refuse("")
	s.dropConnections() // as when the server is replaced by a newer one
	s.ping(t.Context())
	s.keep(t, 2, "cd", 12)
	expect(t, "with the new server", store.commandsFor(), "set nx", "set nx", "set", "set")
	byHand(t, allowMSETEX, store.addr).keep(t, 3, "ef", 14)
	expect(t, "after a restart", store.commandsFor(), "msetex 2 nx", "msetex 2")
}

func TestTheRightToMSETEXIsTakenAway(t *testing.T) {
	t.Parallel()
	for _, before := range []string{"the claim", "the outcome"} {
		store := startService(t)
		s := byHand(t, allowMSETEX, store.addr)
		takeAway := func(at string) {
			switch {
			case at != before:
			case redis.Chosen().HasMSETEX():
				store.Do(t, "acl", "setuser", "default", "-msetex")
			default:
				store.refuse("msetex")
			}
		}
		takeAway("the claim")
		s.store(t, 1, "ab", 10)
		takeAway("the outcome")
		s.ping(t.Context())
		s.ping(t.Context())
		expect(t, before, byHand(t, nil, store.Addr).claim(t, 2, "ab"), "@10", "@11")
		store.commandsFor()
		s.keep(t, 3, "cd", 12)
		expect(t, "afterwards", store.commandsFor(), "set nx", "set nx", "set", "set")
		s.expectNoWarning(t)
		s.expectToldOfNoGroups(t, refusesMSETEX)
	}
}

func TestAProxyThatHangsUpOnMSETEX(t *testing.T) {
	t.Parallel()
	store := startService(t)
	store.behave(func(_ int, command []string) []string {
		if command[0] == "msetex" {
			return nil
		}
		return command
	})
	s := byHand(t, allowMSETEX, store.addr)
	s.dropConnections()
	s.keep(t, 1, "ab", 10)
	expect(t, "commands", store.commandsFor(), "set nx", "set nx", "set", "set")
	s.expectToldOfNoGroups(t, "closes the connection")
}

// The first group is claimed, and the second meets a repeat. Then the connection breaks.
func TestAClaimThatFailsInItsSecondRoundTripIsWithdrawn(t *testing.T) {
	t.Parallel()
	store, b := startService(t), many(1, maxGroup+2)
	s, repeat := byHand(t, allowMSETEX, store.addr), many(2, 0)
	repeat.Records = b.Records[maxGroup+1:]
	if err := s.Claim(t.Context(), []*Batch{repeat}); err != nil {
		t.Fatal(err)
	}
	store.behave(func(_ int, command []string) []string {
		if redis.Claims(command) == 1 {
			return nil
		}
		return withMSETEX(command)
	})
	if err := s.Claim(t.Context(), []*Batch{b}); err == nil || !b.Unsure {
		t.Fatalf("%v; unsure: %t", err, b.Unsure)
	}
	store.refuse("")
	s.awaitUp(t)
	first, last := nameOf(b.Records[0].ID), nameOf(repeat.Records[0].ID)
	expect(t, "entries", []string{store.Do(t, "exists", first), store.Do(t, "exists", last)}, "0", "1")
}

func TestGroupsComeBackAfterARehearsalThatWasHindered(t *testing.T) {
	t.Parallel()
	for name, hinder := range map[string][]string{
		"a full store":        {"eval", "return redis.error_reply('OOM command not allowed')", "0"},
		"a broken connection": nil,
	} {
		if hinder != nil && redis.Chosen() == redis.Kvrocks { // it puts ERR before a script's error
			continue
		}
		store := startService(t)
		var hasHindered atomic.Bool
		store.behave(func(_ int, command []string) []string {
			if command[0] == "msetex" && slices.Contains(command, "PX") && !slices.Contains(command, "NX") && !hasHindered.Swap(true) {
				return hinder
			}
			return withMSETEX(command)
		})
		s := byHand(t, allowMSETEX, store.addr)
		s.awaitUp(t)
		s.keep(t, 1, "ab", 10)
		expect(t, name, store.commandsFor(), "msetex 2 nx", "msetex 2")
		if s.logged("MSETEX") {
			t.Errorf("%s: the log has %v", name, s.logs.All())
		}
	}
}

// The heartbeat is written with MSETEX, too.
func TestTheStoreStaysUpWithoutTheRightToMSETEX(t *testing.T) {
	t.Parallel()
	store := startService(t)
	s := byHand(t, allowMSETEX, store.addr)
	store.refuse("msetex")
	s.checkHealth(t.Context())
	s.checkHealth(t.Context())
	if s.expectNoWarning(t); s.Stats().Losses > 0 {
		t.Errorf("%+v", s.Stats())
	}
}
