package ids_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
	"github.com/oncegate/oncegate/upstream/sasl"
)

// impatient makes batches wait only a moment for a store that is down.
func impatient(c *proxy.Config) { c.GiveUp = time.Second }

// awaitHeld waits until a batch waits for a store that is down.
func awaitHeld(t *testing.T, r *Rig) {
	t.Helper()
	Eventually(t, "a batch waits", func() bool { return r.IDStats().StoreDown && r.InFlight() > 0 })
}

// sendAll sends requests, and returns a function that waits for their error codes.
func sendAll(c *Client, all ...*kmsg.ProduceRequest) (codes func() []int16) {
	first := c.Next + 1
	c.SendAtOnce(all)
	return func() (got []int16) {
		for i, req := range all {
			got = append(got, AnswersOf(c.Receive(req, first+int32(i)))[0].Code)
		}
		return got
	}
}

// One of the batches needs no store, and another has a known id.
func TestBatchesWaitForTheStoreInTheirOrder(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	r := NewRig(t, Sharing(t, server), Patient, NotFilling)
	c := r.Dial(t)
	Expect(t, "with the store", c.Produce(rows("k=a#1"))[0].Code, 0)
	server.Kill()
	codes := sendAll(c, rows("k=b#2"), rows("j=c"), rows("k=a#1"), rows("k=d#3"))
	awaitHeld(t, r)
	Expect(t, "meanwhile", r.Values(t), "a")
	server.Restart(t)
	Expect(t, "codes", codes(), []int16{0, 0, 0, 0})
	Expect(t, "values", r.Values(t), "abcd")
}

// A batch keeps the rule under which it has arrived. Filling can't make up for that: it has read the topic before the batch is stored.
func TestABatchThatWaitsForTheStoreGetsTheLongerWindow(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		next idtable.Rule
		want time.Duration
	}{
		"a longer window":           {idtable.Rule{Header: "id", Window: week}, week},
		"a shorter window":          {idtable.Rule{Header: "id", Window: time.Minute}, time.Hour},
		"a rule for other ids":      {idtable.Rule{Header: "other", Window: week}, time.Hour},
		"a rule that only observes": {idtable.Rule{Header: "id", Window: week, Observe: true}, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := redis.Start(t)
			r := NewRig(t, Sharing(t, server), Patient, NotFilling, func(c *proxy.Config) { c.IDs.Rules[0].Window = time.Hour })
			server.Kill()
			codes := sendAll(r.Dial(t), rows("k=a#1"))
			awaitHeld(t, r)
			c.next.Topics, c.next.By = Topic, records.ByHeader
			r.SetRules([]idtable.Rule{c.next})
			server.Restart(t)
			Expect(t, "codes", codes(), []int16{0})
			_, life := onlyEntry(t, server)
			Expect(t, "the life of its id", life.Round(time.Hour), c.want)
		})
	}
}

// Producers go on sending while the store is down. Their backlogs must stay with them, and leave the memory to the others.
func TestProducersThatWaitForTheStoreHoldUpNobodyElse(t *testing.T) {
	t.Parallel()
	const producers, size = 8, 100 << 10
	server := redis.Start(t)
	r := NewRig(t, Sharing(t, server), Patient, NotFilling, func(c *proxy.Config) { c.MemoryBudget = 6 * size })
	Expect(t, "with the store", r.Dial(t).Produce(rows("k=a#0"))[0].Code, 0)
	server.Kill()
	large := func(topic, id string) *kmsg.ProduceRequest {
		record := kmsg.Record{Value: make([]byte, size), Headers: []kmsg.Header{{Key: "id", Value: []byte(id)}}}
		req := ProduceRequest(9, -1, Batch{})
		req.Topics[0].Topic, req.Topics[0].Partitions[0].Records = topic, batches.Of(batches.Plain(), record)
		return req
	}
	var backlogs sync.WaitGroup
	for n := range producers {
		c, first := r.Dial(t), rows(fmt.Sprintf("k=b#first%d", n))
		codes := sendAll(c, first)
		Eventually(t, "its first batch waits", func() bool { return r.IDStats().StoreDown && r.SessionOf(t, c).Client().WaitsForStore() })
		backlogs.Go(func() {
			backlog := []*kmsg.ProduceRequest{large(Topic, fmt.Sprint("second", n)), large(Topic, fmt.Sprint("third", n))}
			later := sendAll(c, backlog...)
			Expect(t, "codes", append(codes(), later()...), []int16{0, 0, 0})
		})
	}
	time.Sleep(200 * time.Millisecond) // Oncegate would have read the backlogs by now
	other := r.Dial(t)
	other.Ask(CreateTopic("plain"))
	Expect(t, "a topic without a rule", other.Produce(large("plain", "x"))[0].Code, 0)
	server.Restart(t)
	backlogs.Wait()
}

// A batch without ids is refused when it arrives, again and again. So its client still has it, and it can't have gone through
// another Oncegate, even if earlier ones have. librdkafka would take a success for the next batch as one for both.
func TestRuledBatchesFailBehindOneThatIsRefusedAtOnce(t *testing.T) {
	t.Parallel()
	for name, elsewhere := range map[string]string{"it stays": "", "it was at another Oncegate": "e"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := redis.Start(t)
			r := NewRig(t, Sharing(t, server), impatient, NotFilling)
			c := r.Dial(t)
			p := Idempotent{PID: c.ProducerID()}
			send := func(b Batch) int16 { return c.Produce(ProduceRequest(9, -1, b))[0].Code }
			Expect(t, "with the store", r.Insist(t, p.Batch(0, "a")).Code, 0)
			if elsewhere != "" {
				other := NewRigBefore(t, r.Broker, r.Broker.ListenAddrs(), Sharing(t, server), NotFilling)
				Expect(t, "through the other one", other.Insist(t, p.Batch(1, elsewhere)).Code, 0)
			}
			next := int32(1 + len(elsewhere))
			withoutIDs, known, fresh := p.Batch(next, "B"), p.Batch(next+1, "a"), p.Batch(0, "x")
			fresh.Partition = 1

			server.Kill()
			Expect(t, "a new id fails", send(fresh) != 0, true)
			for range 3 {
				Expect(t, "the batch without ids fails", send(withoutIDs) != 0, true)
				Expect(t, "the next one, whose id is known", send(known), wire.NotEnoughReplicas)
			}
			server.Restart(t)
			Eventually(t, "the store is back", func() bool { return !r.IDStats().StoreDown })
			Expect(t, "both again", []int16{send(withoutIDs), send(known)}, []int16{0, 0})
			Expect(t, "values", r.Values(t), "a"+elsewhere+"B")
		})
	}
}

// librdkafka's idempotent producer survives only 25 of the errors that it counts, also for batches behind the one that fails.
func TestALongWaitBehindAGapDoesNotUseUpRetries_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	r := NewRig(t, Sharing(t, redis.Start(t)))
	c := r.Dial(t)
	p := Idempotent{PID: c.ProducerID()}
	Expect(t, "the first batch", r.Insist(t, p.Batch(0, "a")).Code, 0)
	var codes []int16
	for n := range int32(12) {
		codes = append(codes, c.Produce(ProduceRequest(9, -1, p.Batch(2+n, "b")))[0].Code)
		time.Sleep(time.Second)
	}
	Expect(t, "the errors", slices.Compact(codes), []int16{wire.NotEnoughReplicas, wire.LeaderNotAvailable})
}

// breaking is a way to a store. It refuses the first command that matches, and all others until it is mended. If it hung up
// instead, the client library would try again, and the call might never fail.
type breaking struct {
	*redis.Server
	matches  atomic.Pointer[func(command []string) bool]
	isBroken atomic.Bool
}

func newBreaking(t *testing.T, server *redis.Server) *breaking {
	b := new(breaking)
	b.Server = &redis.Server{Addr: redis.Edit(t, server.Addr, func(_ int, command []string) []string {
		if matches := b.matches.Load(); matches != nil && (*matches)(command) && b.matches.CompareAndSwap(matches, nil) {
			b.isBroken.Store(true)
		}
		if b.isBroken.Load() {
			return []string{"eval", "return redis.error_reply('BUSY the store is broken')", "0"}
		}
		return command
	})}
	return b
}

func (b *breaking) breakAt(text string) {
	b.matches.Store(new(func(command []string) bool { return strings.Contains(strings.Join(command, " "), text) }))
}

// Another Oncegate has stored the id 1, and has left 2 pending. The store fails in the middle of a batch that repeats them.
func TestEachCallWaitsForTheStore(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		command, batch, want string
		lacksRead            bool
	}{
		"the claim":              {command: " nx get ", batch: "k=a#1 k=b#2 k=c#3", want: "abc"},
		"the marks":              {command: "get oncegate:old:", batch: "k=a#1 k=b#2 k=c#3", want: "abc"},
		"a slot's writers":       {command: "oncegate:slot:", batch: "k=b#2 k=c#3", want: "abc"},
		"the summary of a claim": {command: "get oncegate:claim:", batch: "k=b#2", want: "ab", lacksRead: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := redis.Start(t)
			way, broker := newBreaking(t, server), Guarded(t, Users()...)
			login := sasl.Config{Mechanism: sasl.Plain, User: "root", Password: sasl.FixedSecret("cherry")}
			precaution := withPrecaution("")
			if c.lacksRead {
				precaution = withPrecaution("off") // she lacks DESCRIBE_CONFIGS, too
				login.User, login.Password = "alice", sasl.FixedSecret("apple")
			}
			// Without READ, the repeat of a pending id can't be compared. To keep it would need rights on a further topic.
			other := NewRigAs(t, login, broker, broker.ListenAddrs(), Sharing(t, server), precaution, DroppingConflicts, NotFilling)
			r := NewRigAs(t, login, broker, broker.ListenAddrs(), Sharing(t, way.Server), Patient, precaution, DroppingConflicts, NotFilling)
			Expect(t, "the stored id", other.Dial(t).Produce(rows("k=a#1"))[0].Code, 0)
			broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, InDoubt), nil, true })
			Expect(t, "the pending id", other.Dial(t).Produce(rows("k=b#2"))[0].Code, InDoubt)

			way.breakAt(c.command)
			codes := sendAll(r.Dial(t), rows(c.batch))
			awaitHeld(t, r)
			way.isBroken.Store(false)
			Expect(t, "codes", codes(), []int16{0})
			Expect(t, "values", r.Direct(t).As("root", "cherry").Values(), c.want)
		})
	}
}

// The store loses the claim of a batch that waits, and another Oncegate stores that id meanwhile.
func TestIDsAreLookedUpAgainAfterTheWait(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	way := newBreaking(t, server)
	r := NewRig(t, Sharing(t, way.Server), Patient, NotFilling)
	c := r.Dial(t)
	Expect(t, "first", c.Produce(rows("k=a#1"))[0].Code, 0)
	way.breakAt("get oncegate:old:")
	codes := sendAll(c, rows("k=a#1 j=b#2"))
	awaitHeld(t, r)
	server.Do(t, "flushall")
	Expect(t, "the other one", podOn(t, r.Broker, Sharing(t, server), NotFilling).Dial(t).Produce(rows("j=b#2"))[0].Code, 0)
	way.isBroken.Store(false)
	Expect(t, "codes", codes(), []int16{0})
	Expect(t, "values", r.Values(t), "ab")
}

func TestALongOutageOfTheStoreGivesErrorsAtOnce(t *testing.T) {
	t.Parallel()
	const limit = 3 * time.Second
	server := redis.Start(t)
	r := NewRig(t, Sharing(t, server), NotFilling, func(c *proxy.Config) { c.GiveUp = limit })
	c := r.Dial(t)
	Expect(t, "with the store", c.Produce(rows("k=a#1"))[0].Code, 0)
	began := time.Now()
	server.Kill()
	Expect(t, "the first batch", c.Produce(rows("k=b#2"))[0].Code, wire.RequestTimedOut)
	Expect(t, "it has waited", time.Since(began) >= limit, true)
	for range 2 * wait.Limit / limit { // if each waited, the test would take too long
		Expect(t, "a later one", c.Produce(rows("k=b#2"))[0].Code, wire.RequestTimedOut)
	}
	Expect(t, "they have not waited", time.Since(began) < wait.Limit, true)
}

// A batch has waited in vain, and the store comes back. The client's backlog is still on its way, and must not overtake the retry.
func TestNoBacklogOvertakesABatchThatHasWaitedInVain(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	way := newBreaking(t, server)
	r := NewRig(t, Sharing(t, way.Server), impatient)
	c := r.Dial(t)
	Expect(t, "with the store", c.Produce(rows("k=a#1"))[0].Code, 0)
	way.isBroken.Store(true)
	Expect(t, "codes", sendAll(c, rows("k=b#2"), rows("k=c#3"))(), []int16{wire.RequestTimedOut, wire.RequestTimedOut})
	way.isBroken.Store(false)
	Eventually(t, "the store is back", func() bool { return !r.IDStats().StoreDown })
	c.SendQuietly(rows("k=d#4")) // the connection may have ended
	c.MustBeClosed()
	Expect(t, "the retries", sendAll(r.Dial(t), rows("k=b#2"), rows("k=c#3"), rows("k=d#4"))(), []int16{0, 0, 0})
	Expect(t, "values", r.Values(t), "abcd")
}

// The store passes each check of its health, and hangs up on each claim.
func TestAStoreThatFlapsHoldsNoBatchForEver(t *testing.T) {
	t.Parallel()
	var claims atomic.Int32
	way := redis.Edit(t, redis.Start(t).Addr, func(_ int, command []string) []string {
		if redis.Claims(command) > 0 {
			claims.Add(1)
			return nil
		}
		return command
	})
	r := NewRig(t, behind(t, &redis.Limited{Addr: way}), func(c *proxy.Config) { c.GiveUp = 6 * time.Second })
	Expect(t, "code", r.Dial(t).Produce(rows("k=a#1"))[0].Code, wire.RequestTimedOut)
	Expect(t, "it has tried again", claims.Load() > 1, true)
}

// The store comes back empty, and Kafka sends no records. To go on would store the repeat.
func TestTheWaitForTheStoreIncludesFilling(t *testing.T) {
	t.Parallel()
	before, server := NewRig(t), redis.Start(t)
	stored(t, before, manyIDs(0, 1))
	r := podOn(t, before.Broker, Sharing(t, server), func(c *proxy.Config) { c.GiveUp = 5 * time.Second })
	awaitWhole(t, r)
	held, release := r.HoldOne(kmsg.Fetch)
	defer release()
	server.Kill()
	codes := sendAll(r.Dial(t), ProduceRequest(9, -1, manyIDs(1, 1)))
	awaitHeld(t, r)
	server.Empty(t)
	server.Restart(t)
	<-held
	Expect(t, "codes", codes(), []int16{wire.RequestTimedOut})
	Expect(t, "log ends", r.Direct(t).Ends(2), []int64{1, 0})
}

// With these limits, a batch that waited would outlast the test.
func TestWhoDoesNotWaitForTheStore(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T) (*Rig, *redis.Server, *Client) {
		t.Parallel()
		server := redis.Start(t)
		r := NewRig(t, Sharing(t, server), NotFilling, func(c *proxy.Config) { c.GiveUp = time.Hour })
		c := r.Dial(t)
		Expect(t, "with the store", c.Produce(rows("k=a#1"))[0].Code, 0)
		return r, server, c
	}
	t.Run("it is full", func(t *testing.T) {
		if redis.Chosen() == redis.Kvrocks {
			t.Skip("it has no maxmemory")
		}
		_, server, c := start(t)
		server.Do(t, "config", "set", "maxmemory", 1)
		Expect(t, "code", c.Produce(rows("k=b#2"))[0].Code, wire.RequestTimedOut)
	})
	t.Run("a shutdown", func(t *testing.T) {
		r, server, c := start(t)
		server.Kill()
		codes := sendAll(c, rows("k=b#2"))
		awaitHeld(t, r)
		var stopping sync.WaitGroup
		defer stopping.Wait()
		defer c.Conn.Close()
		stopping.Go(func() { r.Shutdown(t.Context()) })
		Expect(t, "codes", codes(), []int16{wire.RequestTimedOut})
	})
	t.Run("its client has left", func(t *testing.T) {
		r, server, c := start(t)
		server.Kill()
		sendAll(c, rows("k=b#2"))
		awaitHeld(t, r)
		c.Conn.Close()
		Eventually(t, "it is dropped", func() bool { return r.InFlight() == 0 })
		server.Restart(t)
		Expect(t, "a newer value", r.Dial(t).Produce(rows("k=c#3"))[0].Code, 0)
		Expect(t, "values", r.Values(t), "ac")
	})
}
