package keys_test

import (
	"fmt"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/internal/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// These tests are about the last value of a record key, if its messages pass several Oncegates, or a restart.

// write sends some batches over a new connection; see rows.
func write(t *testing.T, r *Rig, batches ...string) {
	t.Helper()
	c := r.Dial(t)
	for _, words := range batches {
		Expect(t, words, c.Produce(rows(words))[0].Code, 0)
	}
}

// writeBeforeTheRule gives the topic a record whose id Oncegate does not know.
func writeBeforeTheRule(t *testing.T, r *Rig) {
	t.Helper()
	Expect(t, "directly", r.Direct(t).Produce(rows("earlier=0#earlier"))[0].Code, 0)
}

func beside(t *testing.T, r *Rig, change ...func(*proxy.Config)) *Rig {
	return NewRigBefore(t, r.Broker, r.Broker.ListenAddrs(), change...)
}

func withPrecaution(value string) func(*proxy.Config) {
	return func(c *proxy.Config) { c.Keys.Rules[0].Precaution = value }
}

// One Oncegate stores an old record, and the repeat that follows it reaches another.
func TestOldRecordCountsForAllOncegates(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	for name, c := range map[string]struct {
		policy string
		first  []string
	}{
		"a repeat that is stored again": {"compact", []string{"k=1#a", "k=2#b", "k=1#a"}},
		"a tombstone":                   {"delete", []string{"k", "k=2#b", "k"}},
		"a tombstone beside an id":      {"delete", []string{"k k=2#b", "j=3#c k"}},
	} {
		one := newTopicRig(t, c.policy, Sharing(t, server))
		other := beside(t, one, Sharing(t, server))
		writeBeforeTheRule(t, one)
		write(t, one, c.first...)
		before := one.Direct(t).End(0)
		write(t, other, "k=2#b", "k=2#b")
		Expect(t, name+": the last value", lastValues(one, t)["k"], "2")
		Expect(t, name+": further copies", one.Direct(t).End(0)-before, 1)
	}
}

// The tombstone is stored or in doubt when Oncegate ends. The next process must store the value after it again.
func TestOldRecordOutlivesARestart(t *testing.T) {
	t.Parallel()
	for _, code := range []int16{0, InDoubt} {
		dir := t.TempDir()
		inDir := func(c *proxy.Config) { c.Keys.Journal.Dir, c.Keys.Journal.Log = dir, zap.NewNop() }
		r, l := NewLyingRig(t, WithCode(InDoubt), ByHeader, inDir)
		write(t, r, "k", "k=2#b", "j=3#c")
		if code != 0 {
			l.Once()
		}
		Expect(t, "the tombstone", r.Dial(t).Produce(rows("k"))[0].Code, code)
		Expect(t, "shutdown", r.Shutdown(t.Context()), nil)
		r = beside(t, r, ByHeader, inDir)
		write(t, r, "k=2#b j=3#c", "k=2#b")
		Expect(t, "values", r.Values(t), "232")
	}
}

// checkedLongAgo returns an Oncegate whose compacted topic has had its rule for longer than the window.
func checkedLongAgo(t *testing.T, server *redis.Server) *Rig {
	first := newTopicRig(t, "compact", Sharing(t, server))
	writeBeforeTheRule(t, first)
	write(t, first, "other=0#0")
	Expect(t, "shutdown", first.Shutdown(t.Context()), nil)
	const age = `redis.call('SET', KEYS[1], (string.gsub(redis.call('GET', KEYS[1]), '^%d+', '1'))) return 'OK'`
	server.Do(t, "eval", age, 1, fmt.Sprintf("oncegate:checked:%x", first.Broker.TopicInfo(Topic).TopicID))
	server.Do(t, "set", "oncegate:since", 1)
	return first
}

// checkedFromTheStart returns an Oncegate whose compacted topic has had its rule since it was empty.
func checkedFromTheStart(t *testing.T, server *redis.Server) *Rig {
	first := newTopicRig(t, "compact", Sharing(t, server))
	server.Await(t, "1", "exists", "oncegate:since")
	write(t, first, "other=0#0")
	Expect(t, "shutdown", first.Shutdown(t.Context()), nil)
	return first
}

// takesPrecaution reports whether a producer's repeat of its own older value is stored.
func takesPrecaution(t *testing.T, r *Rig) bool {
	t.Helper()
	key := fmt.Sprint(time.Now().UnixNano())
	older, newer := fmt.Sprintf("%s=1#a%[1]s", key), fmt.Sprintf("%s=2#b%[1]s", key)
	write(t, r, older, newer, older)
	return lastValues(r, t)[key] == "1"
}

func TestPrecautionHoldsOnlyWhileIDsAreMissing(t *testing.T) {
	t.Parallel()
	t.Run("an old topic", func(t *testing.T) { testPrecautionAfterEvents(t, checkedLongAgo) })
	t.Run("a new topic", func(t *testing.T) { testPrecautionAfterEvents(t, checkedFromTheStart) })
}

func testPrecautionAfterEvents(t *testing.T, prepare func(*testing.T, *redis.Server) *Rig) {
	t.Parallel()
	rule := func(change func(*idtable.Rule)) func(*proxy.Config) {
		return func(c *proxy.Config) { change(&c.Keys.Rules[0]) }
	}
	forwarding := func(c *proxy.Config) { c.Keys.Forward = true }
	outage := func(t *testing.T, r *Rig, server *redis.Server, meanwhile ...string) {
		server.Do(t, "acl", "setuser", "default", "-set")
		Eventually(t, "the store is down", func() bool { return r.Keys.Stats().StoreDown })
		write(t, r, meanwhile...)
		server.Do(t, "acl", "setuser", "default", "+set")
		Eventually(t, "the store is back", func() bool { return !r.Keys.Stats().StoreDown })
	}
	for name, c := range map[string]struct {
		want  bool
		event func(*testing.T, *Rig, *redis.Server)
	}{
		"a start":                   {false, func(t *testing.T, r *Rig, s *redis.Server) { write(t, beside(t, r, Sharing(t, s)), "k=1#1") }},
		"an outage without a write": {false, func(t *testing.T, r *Rig, s *redis.Server) { outage(t, r, s) }},
		"an unchecked write":        {true, func(t *testing.T, r *Rig, s *redis.Server) { outage(t, r, s, "k=1#1") }},
		"lost data":                 {true, func(t *testing.T, _ *Rig, s *redis.Server) { s.Do(t, "flushall") }},
		"a failover that loses only the newest writes": {true, func(t *testing.T, _ *Rig, s *redis.Server) {
			const heartbeats = `redis.call('KEYS', 'oncegate:mark:*')`
			s.Await(t, "2", "eval", "return #"+heartbeats, 0)
			s.Do(t, "eval", "return redis.call('DEL', unpack("+heartbeats+"))", 0)
		}},
		"an Oncegate that observes": {true, func(t *testing.T, r *Rig, s *redis.Server) {
			write(t, beside(t, r, Sharing(t, s), rule(func(r *idtable.Rule) { r.Observe = true })), "k=1#1")
		}},
		"another identity": {true, func(t *testing.T, r *Rig, s *redis.Server) {
			write(t, beside(t, r, Sharing(t, s), rule(func(r *idtable.Rule) { r.By, r.Parts = records.ByParts, "timestamp+header:id" })), "k=1#1")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := redis.Start(t)
			first := prepare(t, server)
			writer, watcher := beside(t, first, Sharing(t, server), forwarding), beside(t, first, Sharing(t, server))
			Expect(t, "the precaution before", takesPrecaution(t, writer) || takesPrecaution(t, watcher), false)
			c.event(t, writer, server)
			Eventually(t, "the store answers", func() bool { return !watcher.Keys.Stats().StoreDown })
			if c.want {
				Eventually(t, "the other Oncegate takes the precaution", func() bool { return takesPrecaution(t, watcher) })
			}
			Expect(t, "the precaution of a new Oncegate", takesPrecaution(t, beside(t, first, Sharing(t, server))), c.want)
		})
	}
}

// A job's first value has failed, and its second is stored. Then the job runs again.
func TestJobRunsAgain(t *testing.T) {
	Wherever(t, func(t *testing.T, store func(*proxy.Config)) {
		for _, c := range []struct {
			policy, precaution, last string
			counted                  uint64
		}{
			{"delete", idtable.PrecautionOn, "2", 0}, {"compact", idtable.PrecautionOn, "2", 0},
			{"delete", "", "1", 0}, {"compact", idtable.PrecautionOff, "1", 1},
		} {
			for _, code := range []int16{19, InDoubt} {
				r := newTopicRig(t, c.policy, func(cfg *proxy.Config) { store(cfg); withPrecaution(c.precaution)(cfg) })
				refuseNext(r, code)
				Expect(t, "the first value", r.Dial(t).Produce(rows("k=1#a"))[0].Code, code)
				write(t, r, "k=2#b")
				write(t, r, "k=1#a", "k=2#b")
				Expect(t, fmt.Sprint("the last value of ", c), lastValues(r, t)["k"], c.last)
				Expect(t, fmt.Sprint("counted for ", c), r.Stats().Messages.Hit[counts.Overtaken].Load(), c.counted)
			}
		}
	})
}

// The store loses its data between a replayed tombstone and the value after it. The first Oncegate restores that value's id.
func TestOldRecordOutlivesALossOfTheStore(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	one := NewRig(t, Sharing(t, server))
	write(t, one, "k", "k=2#b", "k")
	server.Await(t, "oncegate:mark:", "eval", "return table.concat(redis.call('KEYS', '*'))", 0)
	// The news that the id is stored comes later. After the loss, it would leave nothing to restore.
	const firstLetters = `local all = ''
		for _, name in ipairs(redis.call('KEYS', '*')) do all = all .. string.sub(redis.call('MGET', name)[1] or '', 1, 1) end
		return all`
	server.Await(t, "S", "eval", firstLetters, 0)
	server.Do(t, "flushall")
	Eventually(t, "the id is restored", func() bool { return one.Keys.Stats().StoreLost > 0 })
	write(t, beside(t, one, Sharing(t, server)), "k=2#b")
	Expect(t, "the last value", lastValues(one, t)["k"], "2")
}

// A client with acks=0 replays two values. The store is down during the first, which Oncegate knows or not.
func TestReplayWithoutAcksAcrossAnOutage_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	for _, isKnown := range []bool{false, true} {
		server := redis.Start(t)
		first := newTopicRig(t, "compact", Sharing(t, server))
		write(t, first, "k=1#a", "k=2#b")
		r := first
		if !isKnown {
			r = beside(t, first, Sharing(t, server))
		}
		c := r.Dial(t)
		replay := func(words string) {
			req := rows(words)
			req.Acks = 0
			c.Send(req)
			c.CaughtUp()
		}
		server.Do(t, "acl", "setuser", "default", "-set")
		Eventually(t, "the store is down", func() bool { return r.Keys.Stats().StoreDown })
		replay("k=1#a")
		server.Do(t, "acl", "setuser", "default", "+set")
		Eventually(t, "the store is back", func() bool { return !r.Keys.Stats().StoreDown })
		replay("k=2#b")
		Expect(t, fmt.Sprint("the last value; known ", isKnown), lastValues(r, t)["k"], "2")
	}
}
