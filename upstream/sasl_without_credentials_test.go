package upstream

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/fake"
)

// The brokers ask for SASL, and only clients have credentials. Oncegate learns the brokers
// from answers to clients. Its own questions fail at once.
func TestGuardedBrokers(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		k := saslKafka(t)
		addr := k.ListenAddrs()[0]
		cfg, logs := configFor(t, fake.UnusedAddr(t), addr)
		cfg.RefreshInterval = 50 * time.Millisecond
		c := run(t, cfg)
		ready(t, c)
		if !c.LacksLogin() || c.Err() != nil || len(c.Brokers()) != 0 {
			t.Fatalf("guarded %v, %v, brokers %v", c.LacksLogin(), c.Err(), c.Brokers())
		}
		if n := warnings(logs, "clients log in to the brokers themselves"); n != 1 {
			t.Errorf("%d messages", n)
		}
		began := time.Now()
		if _, _, err := c.LeaseProducerID(""); !errors.Is(err, ErrNoProducerIDs) || !errors.Is(err, errGuarded) {
			t.Errorf("a producer id: %v", err)
		}
		if _, err := c.leaderAddr("orders", 0); !errors.Is(err, errGuarded) {
			t.Errorf("a leader: %v", err)
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("the questions took %v", took)
		}
		c.Observe([]Broker{{ID: 2, Addr: "b:1"}, {ID: 1, Addr: addr}})
		c.Observe(nil) // an answer without brokers changes nothing
		if got := c.Brokers(); !slices.Equal(got, []Broker{{ID: 1, Addr: addr}, {ID: 2, Addr: "b:1"}}) {
			t.Errorf("brokers %v", got)
		}
		k.Close()
		eventually(t, "an error after the brokers have gone", func() bool { return c.Err() != nil })
	})
}

// Brokers without SASL don't count as guarded, and neither do brokers that can't be reached.
// An answer to a client then changes nothing.
func TestUnguardedBrokers(t *testing.T) {
	t.Parallel()
	cfg, _ := configFor(t, fake.Start(t).ListenAddrs()[0])
	open := run(t, cfg)
	ready(t, open)
	before := open.Brokers()
	open.Observe([]Broker{{ID: 7, Addr: "b:1"}})
	if open.LacksLogin() || !slices.Equal(open.Brokers(), before) {
		t.Errorf("guarded %v, brokers %v", open.LacksLogin(), open.Brokers())
	}
	cfg, _ = configFor(t, fake.UnusedAddr(t))
	gone := run(t, cfg)
	eventually(t, "a reason", func() bool { return !errors.Is(gone.Err(), errNotReady) })
	if gone.LacksLogin() {
		t.Error("guarded, though nothing is there")
	}
}
