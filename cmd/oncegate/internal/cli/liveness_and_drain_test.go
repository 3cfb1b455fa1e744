package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// podSettings sets the environment of an Oncegate on free ports, and returns its settings.
func podSettings(t *testing.T, more ...string) *config.Config {
	port, err := kafka.FreePorts(4)
	if err != nil {
		t.Fatal(err)
	}
	environ := append(more, fmt.Sprintf("LISTEN_ADDRESS=127.0.0.1:%d", port), "BROKER_LISTEN_COUNT=1", fmt.Sprintf("ADMIN_ADDRESS=127.0.0.1:%d", port+3))
	clitest.Set(t, environ...)
	cfg, _, err := config.Load(environ)
	if err == nil {
		err = cfg.SetDefaultStateDir(clitest.Environ(t))
	}
	if err != nil {
		t.Fatal(err)
	}
	return &cfg
}

func probe(t *testing.T, args ...string) int { return clitest.Run(t, args, io.Discard, io.Discard) }

// Behind a mesh whose proxy has not started, Kafka can't be reached. `check --live` succeeds then.
func TestAliveWithoutKafka(t *testing.T) {
	t.Parallel()
	cfg := podSettings(t, "UPSTREAM_BROKERS=127.0.0.1:1")
	if code := probe(t, "check", "--live"); code != 1 {
		t.Fatalf("before the start, the exit code is %d", code)
	}
	ctx, terminate := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- serve(ctx, clitest.Environ(t), cfg, zap.NewNop()) }()
	defer func() { terminate(); <-served }()
	wait.Until(t, "it is alive", func() bool { return probe(t, "check", "--live") == 0 })
	if code := probe(t, "check"); code != 1 {
		t.Errorf("without Kafka, check has the exit code %d", code)
	}
	clitest.Set(t, "IDEMPOTENCY_KEYS_FILE=/gone")
	if code := probe(t, "check", "--live"); code != 0 {
		t.Errorf("after a file has gone, the exit code is %d", code)
	}
}

// During DRAIN_DELAY, Oncegate says that it is not ready, but still serves new connections.
func TestDrainDelay(t *testing.T) {
	t.Parallel()
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	cfg := podSettings(t, "UPSTREAM_BROKERS="+broker.ListenAddrs()[0], "DRAIN_DELAY=200ms")
	var waiting time.Time
	var waited time.Duration
	// Oncegate goes on only when this has returned.
	during := func(e zapcore.Entry) error {
		switch {
		case strings.Contains(e.Message, "DRAIN_DELAY"):
			if code := probe(t, "check"); code != 1 {
				t.Errorf("check has the exit code %d", code)
			}
			c, err := raw.Dial(string(cfg.ListenAddress), wait.Limit)
			if err == nil {
				defer c.Close()
				_, err = c.ProducerID()
			}
			if err != nil {
				t.Errorf("a new client: %v", err)
			}
			waiting = time.Now()
		case e.Message == "draining" && !waiting.IsZero():
			waited = time.Since(waiting)
		}
		return nil
	}
	core, _ := observer.New(zap.InfoLevel)
	ctx, terminate := context.WithCancel(t.Context())
	defer terminate()
	served := make(chan error, 1)
	go func() { served <- serve(ctx, clitest.Environ(t), cfg, zap.New(core, zap.Hooks(during))) }()
	wait.Until(t, "it is ready", func() bool { return probe(t, "check") == 0 })
	terminate()
	if err := <-served; err != nil || waited < 200*time.Millisecond {
		t.Errorf("the listeners closed after %v: %v", waited, err)
	}
}
