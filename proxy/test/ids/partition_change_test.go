package ids_test

import (
	"fmt"
	"net"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// refuseNext makes the broker refuse the next Produce request.
func refuseNext(r *Rig, code int16) {
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, code), nil, true })
}

// twoGates returns two proxies that know the same ids. Without a store, they are the same.
func twoGates(t *testing.T, shared bool) (a, b *Rig) {
	if !shared {
		a = NewRig(t, ByHeader, NotFilling)
		return a, a
	}
	server := redis.Start(t)
	a = NewRig(t, Sharing(t, server), NotFilling)
	return a, NewRigBefore(t, a.Broker, a.Broker.ListenAddrs(), Sharing(t, server), NotFilling)
}

// Kafka refuses a record. The corrected one has the same id, and belongs to another partition. It
// must lie where its client is told.
func TestCorrectedRecordGoesToItsPartition(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		code    int16
		refused []string // the ids of each refused batch
	}{
		"too large":             {10, []string{"1 2"}},
		"too few replicas":      {19, []string{"1 2"}},
		"refused several times": {87, []string{"1 2", "1 2", "2"}},
		"again, with a new one": {87, []string{"1", "1 2"}},
	} {
		for _, shared := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", shared: ", shared), func(t *testing.T) {
				t.Parallel()
				a, b := twoGates(t, shared)
				for _, ids := range c.refused {
					refuseNext(a, c.code)
					Expect(t, "refused", a.Dial(t).Produce(ProduceRequest(9, 1, WithIDs(1, ids)))[0].Code, c.code)
				}
				Expect(t, "corrected", b.Insist(t, WithIDs(2, "1")), Answer{2, 0, 0})
				Expect(t, "the other one", a.Insist(t, WithIDs(0, "2")), Answer{0, 0, 0})
				Expect(t, "both again", b.Insist(t, WithIDs(1, "1 2")).Code, 0)
				Expect(t, "log ends", a.Direct(t).Ends(3), []int64{1, 0, 1})
			})
		}
	}
}

// One copy of a record is refused, but nobody knows what became of another one. The slot stays open.
func TestRefusalOfOneCopyKeepsTheSlot(t *testing.T) {
	t.Parallel()
	for _, shared := range []bool{false, true} {
		a, b := twoGates(t, shared)
		for _, code := range []int16{InDoubt, 19} {
			refuseNext(a, code)
			Expect(t, "refused", a.Dial(t).Produce(ProduceRequest(9, 1, WithIDs(1, "1")))[0].Code, code)
		}
		Expect(t, "for another partition", b.Insist(t, WithIDs(2, "1")), Answer{2, 0, -1})
		Expect(t, "log ends", a.Direct(t).Ends(3), []int64{0, 1, 0})
	}
}

// An Oncegate of an earlier release has filled the slot of a refused batch, and told nobody.
func TestSlotFilledByAnEarlierRelease(t *testing.T) {
	t.Parallel()
	a, b := twoGates(t, true)
	var slot atomic.Pointer[wire.BatchHeader]
	a.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		h, _ := wire.PeekBatch(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records)
		slot.Store(&h)
		return Refusal(req, 19), nil, true
	})
	one := WithIDs(1, "1")
	Expect(t, "refused", a.Dial(t).Produce(ProduceRequest(9, 1, one))[0].Code, 19)
	one.PID, one.Epoch, one.First = slot.Load().ProducerID, slot.Load().ProducerEpoch, slot.Load().BaseSequence
	Expect(t, "the earlier release", a.Direct(t).Produce(ProduceRequest(9, -1, one))[0].Code, 0)
	Expect(t, "for another partition", b.Insist(t, WithIDs(2, "1")).Code, 0)
	Expect(t, "log ends", a.Direct(t).Ends(3), []int64{0, 1, 0})
}

// brokerLoad counts what a broker has been asked for.
type brokerLoad struct {
	net.Listener
	connections, producerIDs atomic.Int32
}

func (l *brokerLoad) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	l.connections.Add(1)
	return conn, err
}

// during returns how many connections and producer ids f costs.
func (l *brokerLoad) during(f func()) (connections, producerIDs int32) {
	connections, producerIDs = l.connections.Load(), l.producerIDs.Load()
	f()
	return l.connections.Load() - connections, l.producerIDs.Load() - producerIDs
}

func loadedBroker(t *testing.T) (*kfake.Cluster, *brokerLoad) {
	t.Helper()
	load := new(brokerLoad)
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(Partitions, Topic), kfake.ListenFn(func(network, addr string) (_ net.Listener, err error) {
		load.Listener, err = net.Listen(network, addr)
		return load, err
	}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Close)
	broker.ControlKey(int16(kmsg.InitProducerID), func(kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		load.producerIDs.Add(1)
		return nil, nil, false
	})
	return broker, load
}

// While the store is down, a client's retries cost Kafka neither connections nor producer ids.
func TestStoreThatIsDownCostsKafkaNothing(t *testing.T) {
	t.Parallel()
	broker, load := loadedBroker(t)
	server := redis.Start(t)
	r := NewRigBefore(t, broker, broker.ListenAddrs(), Sharing(t, server), impatient, NotFilling)
	c := r.Dial(t)
	Expect(t, "first", c.Produce(ProduceRequest(9, 1, WithIDs(0, "1")))[0].Code, 0)
	server.Kill()
	connections, ids := load.during(func() {
		for range 30 {
			Expect(t, "while it is down", c.Produce(ProduceRequest(9, 1, WithIDs(0, "2")))[0].Code, wire.RequestTimedOut)
		}
	})
	if connections > 2 || ids > 1 { // nobody knows whether the first claim has arrived
		t.Errorf("%d connections and %d producer ids", connections, ids)
	}
}

// Two Oncegates get the same ids in other batches, so each one writes into the other's slots. They
// keep their connections and producer ids.
//
// It is not parallel: among busy tests, its many round trips take so long that idle connections expire.
func TestRaceForIDsCostsKafkaLittle(t *testing.T) {
	broker, load := loadedBroker(t)
	server := redis.Start(t)
	a, b := NewRigBefore(t, broker, broker.ListenAddrs(), Sharing(t, server)), NewRigBefore(t, broker, broker.ListenAddrs(), Sharing(t, server))
	slow, fast := a.Dial(t), b.Dial(t)
	var hold atomic.Pointer[func()]
	broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		if f := hold.Swap(nil); f != nil {
			(*f)()
		}
		return nil, nil, false
	})
	const rounds = 15
	race := func(round int) {
		held, release := make(chan struct{}), make(chan struct{})
		hold.Store(new(func() {
			close(held)
			fake.Hold(broker, release)
		}))
		late := ProduceRequest(9, 1, WithIDs(0, fmt.Sprintf("a%d b%[1]d", round)))
		id := slow.Send(late)
		<-held
		Expect(t, "the fast one", fast.Produce(ProduceRequest(9, 1, WithIDs(0, fmt.Sprintf("b%d c%[1]d", round))))[0].Code, 0)
		close(release)
		Expect(t, "the slow one", AnswersOf(slow.Receive(late, id))[0].Code, wire.None)
	}
	race(0)
	connections, ids := load.during(func() {
		for round := 1; round < rounds; round++ {
			race(round)
		}
	})
	if connections > 4 || ids > 2 {
		t.Errorf("%d connections and %d producer ids", connections, ids)
	}
	Expect(t, "log end", a.Direct(t).End(0), 3*rounds)
}
