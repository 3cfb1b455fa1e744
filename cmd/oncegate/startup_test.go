package main

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/test/kit/wait"
)

// The startup probe waits for Kafka at a pod's first start, and not after a restart of its sidecar.
func TestStartupWaitsForKafkaOnce(t *testing.T) {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	running := func(brokers, state string, look func()) {
		cfg := podSettings(t, "UPSTREAM_BROKERS="+brokers, "STATE_DIR="+state)
		ctx, terminate := context.WithCancel(t.Context())
		served := make(chan error, 1)
		go func() { served <- serve(ctx, cfg, zap.NewNop()) }()
		defer func() { terminate(); <-served }()
		wait.Until(t, "it is alive", func() bool { return probe(t, "check", "--live") == 0 })
		look()
	}
	withoutKafka := func(when, state string, want int) {
		running("127.0.0.1:1", state, func() {
			if code := probe(t, "check", "--startup"); code != want {
				t.Errorf("%s, the startup probe has the exit code %d", when, code)
			}
			if code := probe(t, "check"); code != 1 {
				t.Errorf("%s, check has the exit code %d", when, code)
			}
		})
	}
	state := t.TempDir()
	t.Setenv("POD_UID", "first")
	withoutKafka("at the first start", state, 1)
	withoutKafka("after a restart before Kafka has ever answered", state, 1)
	running(broker.ListenAddrs()[0], state, func() {
		wait.Until(t, "it has started", func() bool { return probe(t, "check", "--startup") == 0 })
	})
	withoutKafka("after a restart", state, 0)
	withoutKafka("in a new pod", t.TempDir(), 1)
	t.Setenv("POD_UID", "second")
	withoutKafka("in a new pod with the old volume", state, 1)
}

// The init container of a Job waits for a file that another container writes, and for nothing else.
func TestConfigBeforeStartup(t *testing.T) {
	rules := filepath.Join(t.TempDir(), "rules")
	t.Setenv("UPSTREAM_BROKERS", "127.0.0.1:1")
	t.Setenv("IDEMPOTENCY_KEYS_FILE", rules)
	t.Setenv("STATE_DIR", filepath.Join(t.TempDir(), "state"))
	expect := func(when, wait string, want int) {
		t.Helper()
		start := time.Now()
		if code := probe(t, "config", "--startup="+wait); code != want || time.Since(start) > 30*time.Second {
			t.Errorf("%s, the exit code is %d after %v", when, code, time.Since(start))
		}
	}
	expect("if the file never comes", "10ms", 2)
	time.AfterFunc(300*time.Millisecond, func() { os.WriteFile(rules, []byte("t json:id observe\n"), 0o600) })
	expect("if the file comes late", "1m", 0)
	t.Setenv("STATE_DIR", filepath.Join(rules, "state"))
	expect("if STATE_DIR can't be created", "10ms", 2)
	t.Setenv("LOG_LEVEL", "loud")
	expect("with a wrong setting", "1m", 2)
}
