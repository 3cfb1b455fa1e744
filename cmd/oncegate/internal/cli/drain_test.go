package cli

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// A shutdown takes no longer than DRAIN_TIMEOUT, even if the broker hangs while a
// batch and Oncegate's own requests are in flight.
func TestDrainEndsWhileTheBrokerHangs(t *testing.T) {
	t.Parallel()
	wait.Quick(t, "the shutdown", 5*time.Second, func() time.Duration { return drainWhileHanging(t) })
}

// drainWhileHanging returns how long the shutdown takes.
func drainWhileHanging(t *testing.T) time.Duration {
	hung := make(chan struct{})
	defer close(hung) // once the broker is closed
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	port, err := kafka.FreePorts(4)
	if err != nil {
		t.Fatal(err)
	}
	listen := fmt.Sprintf("127.0.0.1:%d", port)
	cfg, _, err := config.Load([]string{
		"UPSTREAM_BROKERS=" + broker.ListenAddrs()[0], "LISTEN_ADDRESS=" + listen, "BROKER_LISTEN_COUNT=1",
		fmt.Sprintf("ADMIN_ADDRESS=127.0.0.1:%d", port+3), "DRAIN_TIMEOUT=500ms", "UPSTREAM_REFRESH=50ms",
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, terminate := context.WithCancel(t.Context())
	defer terminate()
	served := make(chan error, 1)
	go func() { served <- serve(ctx, clitest.Environ(t), &cfg, zap.NewNop()) }()
	wait.Until(t, "it listens", func() bool {
		c, err := net.Dial("tcp", listen)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
	c, err := raw.Dial(listen, wait.Limit)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	pid, err := c.ProducerID()
	if err != nil {
		t.Fatal(err)
	}

	// Before the first batch to a topic, Oncegate asks for the topic. That must
	// not hang yet.
	if _, err := c.Ask(raw.Request(&raw.Batch{Topic: "orders", PID: pid, Values: [][]byte{[]byte("a")}})); err != nil {
		t.Fatal(err)
	}

	produced, asked := make(chan struct{}, 100), make(chan struct{}, 100)
	broker.ControlKey(-1, func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		if req.Key() == int16(kmsg.Produce) {
			produced <- struct{}{}
		} else {
			asked <- struct{}{}
		}
		fake.Hold(broker, hung)
		return nil, nil, false
	})
	if _, err := c.Send(raw.Request(&raw.Batch{Topic: "orders", PID: pid, First: 1, Values: [][]byte{[]byte("b")}})); err != nil {
		t.Fatal(err)
	}
	<-produced
	<-asked
	began := time.Now()
	terminate()
	select {
	case err := <-served:
		if err == nil {
			t.Error("it says that nothing was cut off")
		}
		if took := time.Since(began); took < cfg.DrainTimeout {
			t.Errorf("it waited for the batch for %v only", took)
		}
	case <-time.After(wait.Limit):
		t.Fatal("it still waits for the broker")
	}
	return time.Since(began)
}
