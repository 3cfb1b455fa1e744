package upstream

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/internal/kafka/leaders"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// withFormerLeader returns a cluster whose bootstrap address leads to broker 0. That has not heard that broker 1 leads now.
// Connecting to broker 1 takes a time.
func withFormerLeader(t *testing.T, connecting time.Duration) (c *Cluster, former, current string) {
	k := fake.Start(t, kfake.NumBrokers(2), kfake.SeedTopics(1, "orders"))
	former, current = k.ListenAddrs()[0], k.ListenAddrs()[1]
	cfg, _ := configFor(t, "bootstrap:9092")
	cfg.Network = func(ctx context.Context, addr string) (net.Conn, error) {
		if addr != current {
			return fake.Dial(t)(ctx, former)
		}
		backoff.Sleep(ctx, connecting)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return fake.Dial(t)(ctx, current)
	}
	c = run(t, cfg)
	ready(t, c)
	moveTo := func(node int32) {
		if err := k.MoveTopicPartition("orders", 0, node); err != nil {
			t.Fatal(err)
		}
	}
	moveTo(0)
	old, err := c.Ask(AboutTopics(withTopicIDs, []string{"orders"}), false)
	if err != nil {
		t.Fatal(err)
	}
	moveTo(1)
	k.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		resp := *old.(*kmsg.MetadataResponse)
		resp.Version = req.GetVersion()
		return &resp, nil, k.CurrentNode() == 0
	})
	return c, former, current
}

func expectLeader(t *testing.T, when string, c *Cluster, needsWitness bool, want string) {
	t.Helper()
	found, err := c.Leaders().LookUp(t.Context(), leaders.Question{Topic: "orders", NeedsWitness: needsWitness})
	if err != nil || found.AddrOf(0) != want {
		t.Fatalf("%s: got %+v and %v, want %s", when, found.Leaders, err, want)
	}
}

func TestAWitnessRefutesAFormerLeader(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		c, former, current := withFormerLeader(t, 0)
		expectLeader(t, "the control", c, false, former)
		expectLeader(t, "with a witness", c, true, current)
		expectLeader(t, "afterwards", c, false, current)
	})
}

func TestReadersDoNotReturnToAFormerLeader(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		c, former, current := withFormerLeader(t, 0)
		if addr, err := c.Leaders().FindLeader("orders", 0); addr != former {
			t.Fatalf("the control has found %q: %v", addr, err)
		}
		for n := range 6 { // each address is asked twice
			if addr, err := c.Leaders().FindLeader("orders", 0); addr != current {
				t.Errorf("lookup %d has found %q: %v", n, addr, err)
			}
		}
	})
}

func TestALateWitnessDelaysOneLookupAndStillCounts(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		c, former, current := withFormerLeader(t, 5*time.Second)
		began := time.Now()
		for range 100 {
			expectLeader(t, "before its answer", c, true, former)
		}
		if took := time.Since(began); took != witnessPatience {
			t.Errorf("the lookups have waited for %v", took)
		}
		time.Sleep(5 * time.Second)
		expectLeader(t, "after its answer", c, false, current)
	})
}
