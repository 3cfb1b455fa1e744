package proxy

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/keystore"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/test/redis"
	"github.com/oncegate/oncegate/test/wait"
)

// sharing returns a change that keeps keys in a shared store.
func sharing(t *testing.T, server *redis.Server) func(*Config) {
	return func(c *Config) {
		byHeader(c)
		store, err := keystore.Open(keystore.Config{Addresses: []string{server.Addr}, Window: c.Keys.Window, Bytes: c.Keys.Bytes, Log: zap.NewNop(), Patience: wait.Limit})
		if err != nil {
			t.Fatal(err)
		}
		c.Keys.Store = store
	}
}

// withIDs returns a batch of equal messages with these ids.
func withIDs(partition int32, ids string) testBatch {
	b := plain(partition, "", recent)
	b.ids = ids
	return b
}

// A message that was sent through one Oncegate is known to the other, also if nobody knows yet
// whether it is stored.
func TestSharedKeys(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	a := newRig(t, sharing(t, server))
	b := newRigBefore(t, a.broker, a.broker.ListenAddrs(), sharing(t, server))
	expect(t, "first", a.dial(t).produce(produceRequest(9, 1, withIDs(0, "1 2"))), []answerOf{{0, 0, 0}})
	expect(t, "again", b.insist(t, withIDs(0, "2 3")).code, 0)
	expect(t, "to another partition", a.insist(t, withIDs(1, "1 2 3")), answerOf{1, 0, -1})
	a.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 7), nil, true })
	expect(t, "not stored", a.dial(t).produce(produceRequest(9, 1, withIDs(1, "4 5")))[0].code, 7)
	expect(t, "stored by the other one", b.insist(t, withIDs(2, "5")).code, 0)
	expect(t, "the rest", a.insist(t, withIDs(0, "4 5 6")).code, 0)
	expect(t, "two batches", a.dial(t).produce(produceRequest(9, 1, withIDs(0, "7"), withIDs(1, "8"))), []answerOf{{0, 0, 5}, {1, 0, 1}})
	expect(t, "log ends", a.direct(t).ends(3), []int64{6, 2, 0})
}

// An Oncegate claims two keys, and its batch is on the way for long. Meanwhile another Oncegate
// stores one of the records, with a new one. The late batch is refused, and then the first
// Oncegate stores only what is missing.
func TestLateBatchOfAnOldClaim(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	a := newRig(t, sharing(t, server))
	b := newRigBefore(t, a.broker, a.broker.ListenAddrs(), sharing(t, server))
	underWay, goOn := make(chan struct{}), make(chan struct{})
	var requests atomic.Int32
	a.broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		if requests.Add(1) == 1 {
			close(underWay)
			fake.Hold(a.broker, goOn)
		}
		return nil, nil, false
	})
	late, c := make(chan int16), a.dial(t)
	go func() { late <- c.produce(produceRequest(9, 1, withIDs(0, "1 2")))[0].code }()
	<-underWay
	expect(t, "through the other one", b.insist(t, withIDs(1, "2 3")).code, 0)
	close(goOn)
	expect(t, "the late batch", <-late, wire.NotEnoughReplicas)
	expect(t, "its retry", a.insist(t, withIDs(0, "1 2")).code, 0)
	expect(t, "log ends", a.direct(t).ends(2), []int64{2, 1})
}

// The shared store is down. Clients get a retriable error, or their records are stored without
// looking for the keys.
func TestSharedStoreIsDown(t *testing.T) {
	t.Parallel()
	for forward, want := range map[bool]int16{false: wire.RequestTimedOut, true: wire.None} {
		server := redis.Start(t)
		r := newRig(t, sharing(t, server), func(c *Config) { c.Keys.Forward = forward })
		expect(t, "first", r.insist(t, withIDs(0, "1")).code, 0)
		server.Kill()
		expect(t, "while it is down", r.dial(t).produce(produceRequest(9, 1, withIDs(0, "2 3")))[0].code, want)
		server.Restart(t)
		for deadline := time.Now().Add(20 * time.Second); r.dial(t).produce(produceRequest(9, 1, withIDs(0, "4")))[0].code != wire.None; {
			if time.Now().After(deadline) {
				t.Fatal("the store does not work again")
			}
		}
		if forward {
			expect(t, "unchecked records", r.Stats().KeysUnchecked.Load() >= 2, true)
			expect(t, "the notice's topic", r.saidOnce(t, "a client's messages were stored without a check", "repair the store").Topic, testTopic)
		} else {
			expect(t, "log end", r.direct(t).end(0), 2)
		}
	}
}

// Two replicas share one address. An idempotent producer goes on through the other one, and comes
// back. The first replica has missed some sequences. Error 45 would end the producer.
func TestKeyedProducerComesBack(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	a := newRig(t, sharing(t, server))
	one, other := a.dial(t), newRigBefore(t, a.broker, a.broker.ListenAddrs(), sharing(t, server)).dial(t)
	pid := one.producerID()
	send := func(c *testClient, sequences ...int32) (codes []int16) {
		for _, first := range sequences {
			b := withIDs(0, string('a'+first))
			b.pid, b.epoch, b.first = pid, 0, first
			codes = append(codes, c.produce(produceRequest(9, -1, b))[0].code)
		}
		return codes
	}
	for range 2 {
		a.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 6), nil, true })
		expect(t, "a success behind a refused batch", slices.Contains(send(one, 0, 1, 2), wire.None), false)
	}
	expect(t, "through the other one", send(other, 0, 1, 2), []int16{0, 0, 0})
	expect(t, "back, with retries", send(one, 3, 4, 3, 4, 5), []int16{19, 19, 0, 0, 0})
	expect(t, "log end", a.direct(t).end(0), 6)
}

// A client gave up a connection, and sent its two batches again. Oncegate handles both connections
// side by side, and the first batch fails on both. The second batch then comes twice in a row, but
// must not overtake the first.
func TestKeyedBatchesFailInOrderOnTwoConnections(t *testing.T) {
	t.Parallel()
	r := newRig(t, sharing(t, redis.Start(t)))
	old, next := r.dial(t), r.dial(t)
	pid := old.producerID()
	send := func(c *testClient, first int32) int16 {
		b := withIDs(0, string('a'+first))
		b.pid, b.epoch, b.first = pid, 0, first
		return c.produce(produceRequest(9, -1, b))[0].code
	}
	for _, c := range []*testClient{old, next} {
		r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 7), nil, true })
		expect(t, "the first batch", send(c, 0), 7)
	}
	expect(t, "the second batch", []int16{send(old, 1), send(next, 1)}, []int16{19, 19})
	expect(t, "both again", []int16{send(next, 0), send(next, 1)}, []int16{0, 0})
}

// A batch of equal messages without a key is too large. The Java client then splits it, and keeps
// the sequences. The second half must not be taken for the first one.
func TestSplitBatchOfEqualMessages(t *testing.T) {
	t.Parallel()
	for name, store := range map[string]func(*Config){"in memory": byHeader, "shared": sharing(t, redis.Start(t))} {
		r := newRig(t, store)
		pid := r.dial(t).producerID()
		send := func(first int32, values string) int16 {
			b := plain(0, values, recent)
			b.pid, b.epoch, b.first = pid, 0, first
			return r.insist(t, b).code
		}
		r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 10), nil, true })
		expect(t, name+": whole", send(0, "aaaa"), wire.MessageTooLarge)
		expect(t, name+": the halves, and a retry", []int16{send(0, "aa"), send(2, "aa"), send(2, "aa")}, []int16{0, 0, 0})
		expect(t, name+": log end", r.direct(t).end(0), 4)
	}
}

// Every second key of a batch is pending in an old slot, as after a node of the store has failed.
// The messages keep their order. The number of writes does not grow with the batch, even if Oncegate
// may not read what the slots hold.
func TestBatchInTwoSlots(t *testing.T) {
	t.Parallel()
	for _, mayRead := range []bool{true, false} {
		r := newRig(t, sharing(t, redis.Start(t)))
		var writes atomic.Int32
		r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.broker.KeepControl()
			return refusal(req, 7), nil, writes.Add(1) == 1
		})
		r.broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.broker.KeepControl()
			resp := req.ResponseKind().(*kmsg.FetchResponse)
			resp.Topics = []kmsg.FetchResponseTopic{{Topic: testTopic, Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: wire.TopicAuthorizationFailed}}}}
			return resp, nil, !mayRead
		})
		some, all := withIDs(0, "2 4 6 8"), withIDs(0, "1 2 3 4 5 6 7 8 9")
		some.values, all.values = "2468", "123456789"
		expect(t, "some", r.dial(t).produce(produceRequest(9, 1, some))[0].code, 7)
		expect(t, "all", r.dial(t).produce(produceRequest(9, 1, all))[0].code, 0)
		if mayRead {
			expect(t, "log", r.values(t), "123456789")
		}
		expect(t, "writes", writes.Load(), 4)
	}
}
