package ids_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// A message that was sent through one Oncegate is known to the other, also if nobody knows yet
// whether it is stored.
func TestSharedIDs(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	a := NewRig(t, Sharing(t, server))
	b := NewRigBefore(t, a.Broker, a.Broker.ListenAddrs(), Sharing(t, server))
	Expect(t, "first", a.Dial(t).Produce(ProduceRequest(9, 1, WithIDs(0, "1 2"))), []Answer{{0, 0, 0}})
	Expect(t, "again", b.Insist(t, WithIDs(0, "2 3")).Code, 0)
	Expect(t, "to another partition", a.Insist(t, WithIDs(1, "1 2 3")), Answer{1, 0, -3})
	a.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, InDoubt), nil, true })
	Expect(t, "not stored", a.Dial(t).Produce(ProduceRequest(9, 1, WithIDs(1, "4 5")))[0].Code, InDoubt)
	Expect(t, "stored by the other one", b.Insist(t, WithIDs(2, "5")).Code, 0)
	Expect(t, "the rest", a.Insist(t, WithIDs(0, "4 5 6")).Code, 0)
	Expect(t, "two batches", a.Dial(t).Produce(ProduceRequest(9, 1, WithIDs(0, "7"), WithIDs(1, "8"))), []Answer{{0, 0, 5}, {1, 0, 1}})
	Expect(t, "log ends", a.Direct(t).Ends(3), []int64{6, 2, 0})
}

// An Oncegate claims two ids, and its batch is on the way for long. Meanwhile another Oncegate
// stores one of the records, with a new one. The late batch is refused, and then the first
// Oncegate stores only what is missing.
func TestLateBatchOfAnOldClaim(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	a := NewRig(t, Sharing(t, server))
	b := NewRigBefore(t, a.Broker, a.Broker.ListenAddrs(), Sharing(t, server))
	underWay, goOn := holdFirstWrite(a.Broker)
	late, c := make(chan int16), a.Dial(t)
	go func() { late <- c.Produce(ProduceRequest(9, 1, WithIDs(0, "1 2")))[0].Code }()
	<-underWay
	Expect(t, "through the other one", b.Insist(t, WithIDs(1, "2 3")).Code, 0)
	close(goOn)
	Expect(t, "the late batch", <-late, wire.None)
	Expect(t, "log ends", a.Direct(t).Ends(2), []int64{2, 1})
}

// The shared store is down. Clients get a retriable error, or their records are stored without
// looking for the ids.
func TestSharedStoreIsDown(t *testing.T) {
	t.Parallel()
	for forward, want := range map[bool]int16{false: wire.RequestTimedOut, true: wire.None} {
		server := redis.Start(t)
		r := NewRig(t, Sharing(t, server), impatient, NotFilling, func(c *proxy.Config) { c.IDs.Forward = forward })
		Expect(t, "first", r.Insist(t, WithIDs(0, "1")).Code, 0)
		server.Kill()
		Expect(t, "while it is down", r.Dial(t).Produce(ProduceRequest(9, 1, WithIDs(0, "2 3")))[0].Code, want)
		server.Restart(t)
		for deadline := time.Now().Add(20 * time.Second); r.Dial(t).Produce(ProduceRequest(9, 1, WithIDs(0, "4")))[0].Code != wire.None; {
			if time.Now().After(deadline) {
				t.Fatal("the store does not work again")
			}
		}
		if forward {
			Expect(t, "unchecked records", r.Stats().IDsUnchecked.Load() >= 2, true)
			Expect(t, "the notice's topic", r.SaidOnce(t, "a client's messages were stored without a check", "repair the store").Topic, Topic)
		} else {
			Expect(t, "log end", r.Direct(t).End(0), 2)
		}
	}
}

// Two replicas share one address. An idempotent producer goes on through the other one, and comes
// back. The first replica has missed some sequences. Error 45 would end the producer.
func TestRuledProducerComesBack(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	a := NewRig(t, Sharing(t, server))
	one, other := a.Dial(t), NewRigBefore(t, a.Broker, a.Broker.ListenAddrs(), Sharing(t, server)).Dial(t)
	pid := one.ProducerID()
	send := func(c *Client, sequences ...int32) (codes []int16) {
		for _, first := range sequences {
			b := WithIDs(0, string('a'+first))
			b.PID, b.Epoch, b.First = pid, 0, first
			codes = append(codes, c.Produce(ProduceRequest(9, -1, b))[0].Code)
		}
		return codes
	}
	for range 2 {
		a.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			return Refusal(req, wire.NotEnoughReplicas), nil, true
		})
		Expect(t, "a success behind a refused batch", slices.Contains(send(one, 0, 1, 2), wire.None), false)
	}
	Expect(t, "through the other one", send(other, 0, 1, 2), []int16{0, 0, 0})
	Expect(t, "back, with retries", send(one, 3, 4, 3, 4, 5), []int16{19, 19, 0, 0, 0})
	Expect(t, "log end", a.Direct(t).End(0), 6)
}

// A client gave up a connection, and sent its two batches again. Oncegate handles both connections
// side by side, and the first batch fails on both. The second batch then comes twice in a row, but
// must not overtake the first.
func TestRuledBatchesFailInOrderOnTwoConnections(t *testing.T) {
	t.Parallel()
	r := NewRig(t, Sharing(t, redis.Start(t)))
	old, next := r.Dial(t), r.Dial(t)
	pid := old.ProducerID()
	send := func(c *Client, first int32) int16 {
		b := WithIDs(0, string('a'+first))
		b.PID, b.Epoch, b.First = pid, 0, first
		return c.Produce(ProduceRequest(9, -1, b))[0].Code
	}
	for _, c := range []*Client{old, next} {
		r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, InDoubt), nil, true })
		Expect(t, "the first batch", send(c, 0), InDoubt)
	}
	Expect(t, "the second batch", []int16{send(old, 1), send(next, 1)}, []int16{19, 19})
	Expect(t, "both again", []int16{send(next, 0), send(next, 1)}, []int16{0, 0})
}

// A batch of equal messages without an id is too large. The Java client then splits it, and keeps
// the sequences. The second half must not be taken for the first one.
func TestSplitBatchOfEqualMessages(t *testing.T) {
	t.Parallel()
	for name, store := range map[string]func(*proxy.Config){"in memory": ByHeader, "shared": Sharing(t, redis.Start(t))} {
		r := NewRig(t, store, NotFilling)
		pid := r.Dial(t).ProducerID()
		send := func(first int32, values string) int16 {
			b := Plain(0, values, Recent)
			b.PID, b.Epoch, b.First = pid, 0, first
			return r.Insist(t, b).Code
		}
		r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, 10), nil, true })
		Expect(t, name+": whole", send(0, "aaaa"), wire.MessageTooLarge)
		Expect(t, name+": the halves, and a retry", []int16{send(0, "aa"), send(2, "aa"), send(2, "aa")}, []int16{0, 0, 0})
		Expect(t, name+": log end", r.Direct(t).End(0), 4)
	}
}

// Every second id of a batch is pending in an old slot, as after a node of the store has failed.
// The messages keep their order. The number of writes does not grow with the batch, even if Oncegate
// may not read what the slots hold.
func TestBatchInTwoSlots(t *testing.T) {
	t.Parallel()
	for _, mayRead := range []bool{true, false} {
		r := NewRig(t, Sharing(t, redis.Start(t)), NotFilling)
		var writes atomic.Int32
		r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			return Refusal(req, InDoubt), nil, writes.Add(1) == 1
		})
		r.Broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			resp := req.ResponseKind().(*kmsg.FetchResponse)
			resp.Topics = []kmsg.FetchResponseTopic{{Topic: Topic, Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: wire.TopicAuthorizationFailed}}}}
			return resp, nil, !mayRead
		})
		some, all := WithIDs(0, "2 4 6 8"), WithIDs(0, "1 2 3 4 5 6 7 8 9")
		some.Values, all.Values = "2468", "123456789"
		Expect(t, "some", r.Dial(t).Produce(ProduceRequest(9, 1, some))[0].Code, InDoubt)
		Expect(t, "all", r.Dial(t).Produce(ProduceRequest(9, 1, all))[0].Code, 0)
		if mayRead {
			Expect(t, "log", r.Values(t), "123456789")
		}
		Expect(t, "writes", writes.Load(), 4)
	}
}
