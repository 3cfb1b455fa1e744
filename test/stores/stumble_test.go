package stores

import (
	"cmp"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
)

const (
	// recovery is how long producers may wait once the store is well again.
	recovery = 12 * time.Second
	// maxConnections is how many connections a stumble may cost Kafka.
	maxConnections = 20
)

// A master dies or hangs while records flow. Soon after the store is well, all of them have a success.
// Then all come again through another Oncegate. Each is stored once. The control is a topic without
// a rule.
func TestMasterStumbles(t *testing.T) {
	const old = 72 * time.Hour // Kafka may have forgotten who wrote such records
	for _, c := range []struct {
		name   string
		start  func(*testing.T) store
		signal syscall.Signal
		age    time.Duration
	}{
		{"cluster, dead", startCluster, syscall.SIGKILL, 0},
		{"cluster, hung", startCluster, syscall.SIGSTOP, 0},
		{"cluster, dead, old records", startCluster, syscall.SIGKILL, old},
		{"Sentinel, dead", startSentinel, syscall.SIGKILL, 0},
		{"Sentinel, hung", startSentinel, syscall.SIGSTOP, old},
		{"one server, dead", startSingle, syscall.SIGKILL, 0},
		{"one server, hung, old records", startSingle, syscall.SIGSTOP, old},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s, b := c.start(t), startBroker(t)
			g := b.startGate(t, s.url)
			f := startFlow(t, g, c.age)
			f.awaitAll(t)
			connections := b.connections.Load()
			s.master.Signal(c.signal)
			wait.Until(t, "the fault bites", func() bool { return g.Metric(t, "oncegate_keys_store_errors_total") > 0 })
			switch {
			case s.replica != nil:
				s.replica.AwaitMaster(t)
			case c.signal == syscall.SIGSTOP:
				s.master.Signal(syscall.SIGCONT)
			default:
				s.master.Kill()
				s.master.Restart(t)
			}
			well := time.Now()
			f.awaitAll(t)
			took := time.Since(well)
			connections = b.connections.Load() - connections
			f.stop()
			t.Logf("the producers had caught up %v after the store; Kafka got %d connections and has %d producer ids",
				took.Round(100*time.Millisecond), connections, b.read(t, keyed).producers)
			if took > recovery || connections > maxConnections {
				t.Errorf("want at most %v and %d connections", recovery, maxConnections)
			}
			sent := f.sent.Load()
			if got := b.read(t, keyed); got.ids != sent || f.acked.Load() != sent {
				t.Errorf("of %d messages, %d have a success, and %d are stored", sent, f.acked.Load(), got.ids)
			}
			shutDown(t, g)
			other := b.startGate(t, s.url)
			send(t, other, keyed, 0, sent)
			send(t, other, unkeyed, 0, sent)
			if got := b.read(t, keyed); got.twice > 0 {
				t.Errorf("%d of %d messages are stored twice", got.twice, sent)
			}
			if b.read(t, unkeyed).twice == 0 {
				t.Error("the control has stored nothing twice")
			}
		})
	}
}

// idsPerFlow is how many other records each flow of TestLostKeysArePutBack sends.
const idsPerFlow = 100

// The store loses keys. The Oncegate that has stored them puts them back, so another one leaves their
// repeats out. In the control, the first Oncegate ends before the loss.
func TestLostKeysArePutBack(t *testing.T) {
	const first, end = 1000, 1600
	const noFilling = "IDEMPOTENCY_REBUILD=off" // it would bring the keys back, also in the control
	// Each story gets a function that stores the keys to be lost. It may let other records flow before.
	type story func(t *testing.T, s store, flow, write func())
	for name, c := range map[string]struct {
		start func(*testing.T) store
		story story
	}{
		"a node of a cluster becomes master again": {startCluster, func(t *testing.T, s store, flow, write func()) {
			for range 2 {
				s.cluster.Swap(t, 0)
				flow()
			}
			s.master.Starve(t)
			write()
			awaitConfirmations(t, s.master)
			s.cluster.Swap(t, 0, "takeover")
		}},
		"a Sentinel chooses a replica that lags": {startSentinel, func(t *testing.T, s store, _, write func()) {
			s.master.Starve(t)
			write()
			awaitConfirmations(t, s.master)
			s.master.Kill()
			s.replica.AwaitMaster(t)
		}},
		"a restart without data": {startSingle, func(t *testing.T, s store, _, write func()) {
			write()
			s.master.Kill()
			s.master.Empty(t)
			s.master.Restart(t)
		}},
		"FLUSHALL": {startSingle, func(t *testing.T, s store, _, write func()) {
			write()
			s.master.Do(t, "flushall")
		}},
	} {
		for _, control := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, control %t", name, control), func(t *testing.T) {
				t.Parallel()
				s, b := c.start(t), startBroker(t)
				g, next := b.startGate(t, s.url, noFilling), int64(end)
				flow := func() {
					send(t, g, keyed, next, next+idsPerFlow)
					next += idsPerFlow
				}
				flow()
				c.story(t, s, flow, func() {
					send(t, g, keyed, first, end)
					flow() // the confirmations travel with the next claims
					if control {
						shutDown(t, g)
					}
				})
				if !control {
					flow()
					awaitPutBack(t, g)
				}
				send(t, b.startGate(t, s.url, noFilling), keyed, first, end)
				if got := b.read(t, keyed); (got.twice > 0) != control || got.ids != next-first {
					t.Errorf("of %d messages, %d are stored, and %d of them twice", next-first, got.ids, got.twice)
				}
			})
		}
	}
}

// awaitConfirmations waits until only the ids of the last flow can be pending. A confirmation that is still on its way would
// reach the next master, which would then lack nothing.
func awaitConfirmations(t *testing.T, master *redis.Server) {
	t.Helper()
	const areFewPending = `local pending = 0
for _, name in ipairs(redis.call('KEYS', 'oncegate:????????????????')) do
  if string.match(redis.call('GETRANGE', name, 0, 0), '[PQ]') then pending = pending + 1 end
end
return tostring(pending <= tonumber(ARGV[1]))`
	master.Await(t, "true", "eval", areFewPending, 0, idsPerFlow)
}

func awaitPutBack(t *testing.T, g *gate.Gate) {
	t.Helper()
	wait.Until(t, "keys are put back", func() bool { return g.Metric(t, "oncegate_keys_store_lost_total") > 0 })
}

// shutDown ends an Oncegate, so that only the store knows its keys.
func shutDown(t *testing.T, g *gate.Gate) {
	t.Helper()
	if !g.Terminate(wait.Limit) {
		t.Fatal("Oncegate does not end")
	}
	g.Process = nil
}

// The store takes the claims of one request for many partitions, but its answers come too late. Each
// partition then has a slot that nobody has filled. Old records must not make the retry wait for each.
func TestOldRecordsForManyPartitions(t *testing.T) {
	t.Parallel()
	const many = 100
	took := make(map[time.Duration]time.Duration)
	for _, age := range []time.Duration{0, 72 * time.Hour} { // the first is the control
		var late sync.RWMutex
		way, err := redis.Relay(redis.Start(t).Addr, func(p redis.Piece) {
			if p.Answer {
				late.RLock()
				defer late.RUnlock()
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { way.Close() })
		b := startBroker(t)
		if _, err := kadm.NewClient(newClient(t, b.ListenAddrs()[0])).UpdatePartitions(t.Context(), many, keyed); err != nil {
			t.Fatal(err)
		}
		g := b.startGate(t, "redis://"+way.Addr().String())
		c := newClient(t, g.Bootstrap(), kgo.ManualFlushing(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		toEach := func(first int64) <-chan error {
			var result kgo.FirstErrPromise
			for p := range int32(many) {
				m := message(keyed, first+int64(p), age)
				m.Partition = p
				c.Produce(t.Context(), m, result.Promise())
			}
			done := make(chan error, 1)
			go func() { done <- cmp.Or(c.Flush(t.Context()), result.Err()) }()
			return done
		}
		if err := <-toEach(0); err != nil {
			t.Fatal(err)
		}
		late.Lock()
		done := toEach(many)
		wait.Until(t, "the fault bites", func() bool { return g.Metric(t, "oncegate_keys_store_errors_total") > 1 })
		connections := b.connections.Load()
		late.Unlock()
		well := time.Now()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		took[age], connections = time.Since(well), b.connections.Load()-connections
		if got := b.read(t, keyed); got.ids != 2*many || got.twice > 0 || connections > maxConnections || took[age] > recovery {
			t.Errorf("records of age %v: %+v after %v and %d connections", age, got, took[age], connections)
		}
	}
	t.Log("by the records' age, the retry took", took)
}
