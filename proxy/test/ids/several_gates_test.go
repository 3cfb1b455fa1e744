package ids_test

import (
	"fmt"
	"testing"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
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
	return func(c *proxy.Config) { c.IDs.Rules[0].Precaution = value }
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
		inDir := func(c *proxy.Config) { c.IDs.Journal.Dir, c.IDs.Journal.Log = dir, zap.NewNop() }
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

// A job's first value has failed, and its second is stored. Then the job runs again.
func TestJobRunsAgain(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		for _, c := range []struct{ policy, precaution, last string }{
			{"delete", idtable.PrecautionOn, "2"}, {"compact", idtable.PrecautionOn, "2"}, {"compact", "", "2"},
			{"delete", "", "1"}, {"compact", idtable.PrecautionOff, "1"},
		} {
			for _, code := range []int16{19, InDoubt} {
				r := newTopicRig(t, c.policy, func(cfg *proxy.Config) { store(cfg); withPrecaution(c.precaution)(cfg) })
				refuseNext(r, code)
				Expect(t, "the first value", r.Dial(t).Produce(rows("k=1#a"))[0].Code, code)
				write(t, r, "k=2#b")
				write(t, r, "k=1#a", "k=2#b")
				Expect(t, fmt.Sprint("the last value of ", c), lastValues(r, t)["k"], c.last)
			}
		}
	})
}

// The store loses its data between a replayed tombstone and the value after it. The first Oncegate restores that value's id.
func TestOldRecordOutlivesALossOfTheStore(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	one := NewRig(t, Sharing(t, server), NotFilling, DroppingConflicts) // so the id's entry has the short form, S
	write(t, one, "k", "k=2#b", "k")
	server.Await(t, "oncegate:mark:", "eval", "return table.concat(redis.call('KEYS', '*'))", 0)
	// The news that the id is stored comes later. After the loss, it would leave nothing to restore.
	const firstLetters = `local all = ''
		for _, name in ipairs(redis.call('KEYS', '*')) do all = all .. string.sub(redis.call('MGET', name)[1] or '', 1, 1) end
		return all`
	server.Await(t, "S", "eval", firstLetters, 0)
	server.Do(t, "flushall")
	Eventually(t, "the id is restored", func() bool { return one.IDs.Stats().StoreLost > 0 })
	write(t, beside(t, one, Sharing(t, server), NotFilling, DroppingConflicts), "k=2#b")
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
		Eventually(t, "the store is down", func() bool { return r.IDs.Stats().StoreDown })
		replay("k=1#a")
		server.Do(t, "acl", "setuser", "default", "+set")
		Eventually(t, "the store is back", func() bool { return !r.IDs.Stats().StoreDown })
		replay("k=2#b")
		Expect(t, fmt.Sprint("the last value; known ", isKnown), lastValues(r, t)["k"], "2")
	}
}
