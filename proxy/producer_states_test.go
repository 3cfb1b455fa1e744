package proxy_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// Each client is told what is promised for what it sends, and why.
func TestPromises(t *testing.T) {
	t.Parallel()
	broker := Guarded(t, kfake.Superuser("PLAIN", "alice", "apple"))
	passing := NewRigBefore(t, broker, broker.ListenAddrs())
	passing.BrokerAddr = passing.Addr().String()
	transaction := func(c *Client) {
		req := ProduceRequest(9, -1, Batch{PID: c.ProducerID(), Count: 1})
		records := req.Topics[0].Partitions[0].Records
		records[22] |= 1 << 4 // isTransactional
		wire.SealBatch(records)
		c.Produce(req)
	}
	for _, c := range []struct {
		rig     *Rig
		do      func(*Client)
		promise proxy.Promise
		why     string
	}{
		{NewRig(t), func(c *Client) { c.Produce(ProduceRequest(9, -1, Batch{PID: c.ProducerID(), Count: 1})) }, proxy.StoredOnce, "sends a producer id"},
		{NewRig(t), func(c *Client) { c.Produce(ProduceRequest(9, -1, Plain(0, "a", 1))) }, proxy.RetryOnce, "sends no producer id, so Oncegate adds one"},
		{NewRuledRig(t), func(c *Client) { c.Produce(ProduceRequest(9, -1, Plain(0, "a", 1))) }, proxy.StoredOnce, "its messages have ids"},
		{NewRig(t), transaction, proxy.KafkasOwn, "writes in transactions"},
		{NewRig(t), func(c *Client) { c.Send(ProduceRequest(9, 0, Plain(0, "a", 1))); c.End(0) }, proxy.Nothing, "wants no answer (acks=0)"},
		{NewRig(t, func(c *proxy.Config) { c.Stamp = false }), func(c *Client) { c.Produce(ProduceRequest(9, -1, Plain(0, "a", 1))) }, proxy.Nothing, "sends no producer id, and STAMP is off"},
		{passing, func(c *Client) { c.As("alice", "apple").Produce(ProduceRequest(9, -1, Plain(0, "a", 1))) }, proxy.RetryOnce, "sends no producer id, so Oncegate adds one"},
	} {
		client := c.rig.Dial(t)
		c.do(client)
		if s := c.rig.StateOf(t); s.Promise != c.promise || s.Why != c.why {
			t.Errorf("a client that %s is told %d, %q", c.why, s.Promise, s.Why)
		}
	}
	c := passing.Dial(t).As("alice", "apple")
	c.Produce(ProduceRequest(9, -1, Batch{PID: c.ProducerID(), Count: 1}))
	all, _ := passing.ProducerStates()
	if !slices.ContainsFunc(all, func(s proxy.ProducerState) bool { return s.Promise == proxy.KafkasOwn && s.Topic != "" }) {
		t.Errorf("an idempotent client whose SASL passes through is told as %+v", all)
	}
}

// Clients take turns with Oncegate's producer ids. None is told what another has written, and
// one that has gone is still told for a while.
func TestStampsOfOthersAreNotTold(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig(func(c *proxy.Config) { c.Idle = 2 * time.Second })
		first := r.Dial(t)
		first.Name = "first"
		first.Produce(ProduceRequest(9, -1, Plain(0, "a", 1)))
		Expect(t, "the first is connected", r.StateOf(t).Connected, true)
		first.Conn.Close()
		Eventually(t, "the first has gone", func() bool { return !r.StateOf(t).Connected })
		Expect(t, "it has stored", r.StateOf(t).Stored, 1)
		second := r.Dial(t)
		second.Name = "second"
		second.Produce(ProduceRequest(9, -1, Plain(1, "b", 2)))
		all, _ := r.ProducerStates()
		Expect(t, "lines", len(all), 2)
		for _, s := range all {
			if s.Connected != (s.ClientID == "second") || (s.Partition == 1) != s.Connected || s.Stored != 1 {
				t.Errorf("told is %+v", s)
			}
		}
		Expect(t, "producer ids that are free", r.FreeProducers(), 0) // the second has the first one's
		Eventually(t, "the first is forgotten", func() bool { all, _ := r.ProducerStates(); return len(all) == 1 })
	})
}

// A batch whose outcome nobody knows is not in flight any more.  The client is still shown
// as connected wherever it has written.
func TestStateAfterUnknownOutcome(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	for i := range int32(2) {
		Expect(t, "stored", c.Produce(ProduceRequest(9, -1, Plain(i, "a", 1)))[0].Code, 0)
	}
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		return Refusal(req, InDoubt), nil, true
	})
	Expect(t, "error", c.Produce(ProduceRequest(9, -1, Plain(0, "b", 1)))[0].Code, InDoubt)
	for _, when := range []string{"before", "after"} {
		all, _ := r.ProducerStates()
		Expect(t, "lines "+when+" the next batch", len(all), 2)
		for _, s := range all {
			if s.InFlight > 0 || !s.Connected {
				t.Errorf("%s the next batch: %+v", when, s)
			}
		}
		Expect(t, "next", c.Produce(ProduceRequest(9, -1, Plain(0, "c", 1)))[0].Code, 0)
	}
}

// A broker that can't be reached is told so, with the reason.
func TestBrokersInTrouble(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	r.Dial(t).ProducerID()
	if all := r.Brokers(); len(all) != 1 || all[0].Trouble != "" || all[0].Connections != 1 {
		t.Fatalf("brokers: %+v", all)
	}
	r.Broker.Close()
	Eventually(t, "it is in trouble", func() bool {
		r.Config.Cluster.Refresh()
		return r.Brokers()[0].Trouble != ""
	})
}

// A client's connection shows that a broker can be reached, though the last one of Oncegate's
// own has failed.
func TestReachedBrokerIsNotInTrouble(t *testing.T) {
	t.Parallel()
	broker := fake.Start(t)
	port := FreePort(t)
	broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		resp := MetadataAt("ours", broker.ListenAddrs()[0], req).(*kmsg.MetadataResponse)
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: 7, Host: "127.0.0.1", Port: int32(port)})
		return resp, nil, true
	})
	r := NewRigBefore(t, broker, broker.ListenAddrs(), func(c *proxy.Config) { c.BrokerCount = 2 })
	Eventually(t, "Oncegate can't reach it", func() bool {
		r.Config.Cluster.Refresh()
		return r.Brokers()[1].Trouble != ""
	})
	back, err := faults.Listen(fmt.Sprintf("127.0.0.1:%d", port), broker.ListenAddrs()[0], new(faults.Plan))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { back.Close() })
	r.BrokerAddr = fmt.Sprintf("127.0.0.1:%d", r.Brokers()[1].Port)
	r.Dial(t).ProducerID()
	Expect(t, "trouble", r.Brokers()[1].Trouble, "")
}
