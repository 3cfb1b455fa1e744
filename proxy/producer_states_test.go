package proxy

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/faults"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/fake"
)

// stateOf returns what is told of the only one that writes.
func (r *rig) stateOf(t *testing.T) ProducerState {
	t.Helper()
	all, _ := r.ProducerStates()
	if len(all) != 1 {
		t.Fatalf("%d producers are told: %+v", len(all), all)
	}
	return all[0]
}

// Each client is told what is promised for what it sends, and why.
func TestPromises(t *testing.T) {
	t.Parallel()
	broker := guarded(t, kfake.Superuser("PLAIN", "alice", "apple"))
	passing := newRigBefore(t, broker, broker.ListenAddrs())
	passing.addr = passing.Addr().String()
	transaction := func(c *testClient) {
		req := produceRequest(9, -1, testBatch{pid: c.producerID(), count: 1})
		records := req.Topics[0].Partitions[0].Records
		records[22] |= 1 << 4 // isTransactional
		wire.SealBatch(records)
		c.produce(req)
	}
	for _, c := range []struct {
		rig     *rig
		do      func(*testClient)
		promise Promise
		why     string
	}{
		{newRig(t), func(c *testClient) { c.produce(produceRequest(9, -1, testBatch{pid: c.producerID(), count: 1})) }, StoredOnce, "sends a producer id"},
		{newRig(t), func(c *testClient) { c.produce(produceRequest(9, -1, plain(0, "a", 1))) }, RetryOnce, "sends no producer id, so Oncegate adds one"},
		{newKeyedRig(t), func(c *testClient) { c.produce(produceRequest(9, -1, plain(0, "a", 1))) }, StoredOnce, "its messages have ids"},
		{newRig(t), transaction, KafkasOwn, "writes in transactions"},
		{newRig(t), func(c *testClient) { c.send(produceRequest(9, 0, plain(0, "a", 1))); c.end(0) }, Nothing, "wants no answer (acks=0)"},
		{newRig(t, func(c *Config) { c.Stamp = false }), func(c *testClient) { c.produce(produceRequest(9, -1, plain(0, "a", 1))) }, Nothing, "sends no producer id, and STAMP is off"},
		{passing, func(c *testClient) { c.as("alice", "apple").produce(produceRequest(9, -1, plain(0, "a", 1))) }, RetryOnce, "sends no producer id, so Oncegate adds one"},
	} {
		client := c.rig.dial(t)
		c.do(client)
		if s := c.rig.stateOf(t); s.Promise != c.promise || s.Why != c.why {
			t.Errorf("a client that %s is told %d, %q", c.why, s.Promise, s.Why)
		}
	}
	c := passing.dial(t).as("alice", "apple")
	c.produce(produceRequest(9, -1, testBatch{pid: c.producerID(), count: 1}))
	all, _ := passing.ProducerStates()
	if !slices.ContainsFunc(all, func(s ProducerState) bool { return s.Promise == KafkasOwn && s.Topic != "" }) {
		t.Errorf("an idempotent client whose SASL passes through is told as %+v", all)
	}
}

// Clients take turns with Oncegate's producer ids. None is told what another has written, and
// one that has gone is still told for a while.
func TestStampsOfOthersAreNotTold(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *bubble) {
		r := b.newRig(func(c *Config) { c.Idle = 2 * time.Second })
		first := r.dial(t)
		first.name = "first"
		first.produce(produceRequest(9, -1, plain(0, "a", 1)))
		expect(t, "the first is connected", r.stateOf(t).Connected, true)
		first.conn.Close()
		eventually(t, "the first has gone", func() bool { return !r.stateOf(t).Connected })
		expect(t, "it has stored", r.stateOf(t).Stored, 1)
		second := r.dial(t)
		second.name = "second"
		second.produce(produceRequest(9, -1, plain(1, "b", 2)))
		all, _ := r.ProducerStates()
		expect(t, "lines", len(all), 2)
		for _, s := range all {
			if s.Connected != (s.ClientID == "second") || (s.Partition == 1) != s.Connected || s.Stored != 1 {
				t.Errorf("told is %+v", s)
			}
		}
		expect(t, "producer ids that are free", len(r.producers.Sizes()), 0) // the second has the first one's
		eventually(t, "the first is forgotten", func() bool { all, _ := r.ProducerStates(); return len(all) == 1 })
	})
}

// A batch whose outcome nobody knows is not in flight any more. Oncegate then takes another
// producer id, and the client is still shown as connected wherever it has written.
func TestStateAfterUnknownOutcome(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	for i := range int32(2) {
		expect(t, "stored", c.produce(produceRequest(9, -1, plain(i, "a", 1)))[0].code, 0)
	}
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		return refusal(req, wire.RequestTimedOut), nil, true
	})
	expect(t, "timed out", c.produce(produceRequest(9, -1, plain(0, "b", 1)))[0].code, wire.RequestTimedOut)
	for _, when := range []string{"before", "after"} {
		all, _ := r.ProducerStates()
		expect(t, "lines "+when+" the next batch", len(all), 2)
		for _, s := range all {
			if s.InFlight > 0 || !s.Connected {
				t.Errorf("%s the next batch: %+v", when, s)
			}
		}
		expect(t, "next", c.produce(produceRequest(9, -1, plain(0, "c", 1)))[0].code, 0)
	}
}

// A broker that can't be reached is told so, with the reason.
func TestBrokersInTrouble(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.dial(t).producerID()
	if all := r.Brokers(); len(all) != 1 || all[0].Trouble != "" || all[0].Connections != 1 {
		t.Fatalf("brokers: %+v", all)
	}
	r.broker.Close()
	eventually(t, "it is in trouble", func() bool {
		r.cfg.Cluster.Refresh()
		return r.Brokers()[0].Trouble != ""
	})
}

// A client's connection shows that a broker can be reached, though the last one of Oncegate's
// own has failed.
func TestReachedBrokerIsNotInTrouble(t *testing.T) {
	t.Parallel()
	broker := fake.Start(t)
	port := freePort(t)
	broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		resp := metadataAt("ours", broker.ListenAddrs()[0], req).(*kmsg.MetadataResponse)
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: 7, Host: "127.0.0.1", Port: int32(port)})
		return resp, nil, true
	})
	r := newRigBefore(t, broker, broker.ListenAddrs(), func(c *Config) { c.BrokerCount = 2 })
	eventually(t, "Oncegate can't reach it", func() bool {
		r.cfg.Cluster.Refresh()
		return r.Brokers()[1].Trouble != ""
	})
	back, err := faults.Listen(fmt.Sprintf("127.0.0.1:%d", port), broker.ListenAddrs()[0], new(faults.Plan))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { back.Close() })
	r.addr = fmt.Sprintf("127.0.0.1:%d", r.Brokers()[1].Port)
	r.dial(t).producerID()
	expect(t, "trouble", r.Brokers()[1].Trouble, "")
}
