package cli

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/inject"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// whileRunning calls look while an Oncegate with these settings runs.
func whileRunning(t *testing.T, look func(), settings ...string) {
	cfg := podSettings(t, settings...)
	ctx, terminate := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- serve(ctx, clitest.Environ(t), cfg, zap.NewNop()) }()
	defer func() {
		terminate()
		if err := <-served; err != nil {
			t.Errorf("Oncegate has failed: %v", err)
		}
	}()
	wait.Until(t, "it is alive", func() bool { return probe(t, "check", "--live") == 0 })
	look()
}

// The startup probe waits for Kafka at a pod's first start, and not after a restart of its sidecar.
func TestStartupWaitsForKafkaOnce(t *testing.T) {
	t.Parallel()
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	running := func(brokers, state string, look func()) {
		whileRunning(t, look, "UPSTREAM_BROKERS="+brokers, "STATE_DIR="+state)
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
	clitest.Set(t, "POD_UID=first")
	withoutKafka("at the first start", state, 1)
	withoutKafka("after a restart before Kafka has ever answered", state, 1)
	running(broker.ListenAddrs()[0], state, func() {
		wait.Until(t, "it has started", func() bool { return probe(t, "check", "--startup") == 0 })
	})
	withoutKafka("after a restart", state, 0)
	withoutKafka("in a new pod", t.TempDir(), 1)
	clitest.Set(t, "POD_UID=second")
	withoutKafka("in a new pod with the old volume", state, 1)
}

// awaitStartup waits until Kafka has answered, and the startup probe succeeds. With a cause, it must fail for that instead.
func awaitStartup(t *testing.T, cause string) {
	t.Helper()
	wait.Until(t, "it is ready", func() bool { return probe(t, "check") == 0 })
	wait.Until(t, "the startup probe says "+cause, func() bool {
		var answer strings.Builder
		code := clitest.Run(t, []string{"check", "--startup"}, io.Discard, &answer)
		if cause != "" && code == 0 || strings.Contains(answer.String(), "s3cret") {
			t.Fatalf("the startup probe has the exit code %d: %s", code, &answer)
		}
		return code == 0 || cause != "" && strings.Contains(answer.String(), "IDEMPOTENCY_STORE") && strings.Contains(answer.String(), cause)
	})
}

// A new pod that can't store a payment must not replace one that can.
func TestStartupWaitsForTheStore(t *testing.T) {
	t.Parallel()
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	const nowhere = "127.0.0.1:1"
	good := redis.Start(t).Addr
	locked := redis.Start(t, "--requirepass", "right").Addr
	withoutLogin := redis.Start(t, "--rename-command", "AUTH", "", "--rename-command", "HELLO", "").Addr
	evicting := redis.Start(t, "--maxmemory-policy", "volatile-lru").Addr
	silent := tap.Before(t, good, func(client, _ net.Conn) { io.Copy(io.Discard, client) })
	for _, c := range []struct{ name, store, setting, cause string }{
		{"no mistake", good, "", ""},
		{"a wrong address", nowhere, "", "connection refused"},
		{"a wrong password", locked, "IDEMPOTENCY_STORE_PASSWORD=s3cret", "WRONGPASS"},
		{"a store that quotes the password", withoutLogin, "IDEMPOTENCY_STORE_PASSWORD=s3cret", "unknown command"},
		{"a store that evicts", evicting, "", "set noeviction"},
		{"a silent store", silent, "", "timeout"},
		{"writes go on without it", nowhere, "IDEMPOTENCY_STORE_DOWN=forward", ""},
		{"the rule only observes", nowhere, "IDEMPOTENCY_KEYS=orders json:id observe", ""},
		{"no dead-letter topic", good, "IDEMPOTENCY_KEYS=orders json:id enforce dead-letter=missing", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			settings := []string{"UPSTREAM_BROKERS=" + broker.ListenAddrs()[0], "IDEMPOTENCY_KEYS=orders json:id enforce", "IDEMPOTENCY_STORE=redis://" + c.store}
			if c.setting != "" {
				settings = append(settings, c.setting)
			}
			whileRunning(t, func() { awaitStartup(t, c.cause) }, settings...)
		})
	}
}

// The startup probe follows the store and the rules until its first success, and no longer.
func TestStartupWaitsForTheStoreOnce(t *testing.T) {
	t.Parallel()
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	store := redis.Start(t)
	rules := filepath.Join(t.TempDir(), "rules")
	setRule := func(mode string) {
		if err := os.WriteFile(rules, []byte("orders json:id "+mode+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	setRule("enforce")
	settings := []string{"UPSTREAM_BROKERS=" + broker.ListenAddrs()[0], "IDEMPOTENCY_KEYS_FILE=" + rules, "IDEMPOTENCY_STORE=redis://" + store.Addr, "STATE_DIR=" + t.TempDir()}
	clitest.Set(t, "POD_UID=first")
	store.Terminate(wait.Limit)
	whileRunning(t, func() {
		awaitStartup(t, "connection refused")
		store.Restart(t)
		awaitStartup(t, "")
	}, settings...)

	store.Terminate(wait.Limit)
	whileRunning(t, func() { awaitStartup(t, "") }, settings...)

	clitest.Set(t, "POD_UID=second")
	whileRunning(t, func() {
		awaitStartup(t, "connection refused")
		setRule("observe")
		awaitStartup(t, "")
	}, settings...)
}

// The init container of a Job waits for a file that another container writes, and for nothing else.
func TestConfigBeforeStartup(t *testing.T) {
	t.Parallel()
	rules := filepath.Join(t.TempDir(), "rules")
	clitest.Set(t, "UPSTREAM_BROKERS=127.0.0.1:1")
	clitest.Set(t, "IDEMPOTENCY_KEYS_FILE="+rules)
	clitest.Set(t, "STATE_DIR="+filepath.Join(t.TempDir(), "state"))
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
	clitest.Set(t, "STATE_DIR="+filepath.Join(rules, "state"))
	expect("if STATE_DIR can't be created", "10ms", 2)
	clitest.Set(t, "LOG_LEVEL=loud")
	expect("with a wrong setting", "1m", 2)
}

// Such a store would start only after the probe has succeeded. The wait for Kafka stays.
func TestStartupDoesNotWaitForAStoreInItsOwnPod(t *testing.T) {
	t.Parallel()
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	// 0.0.0.0 stands for a remote address: it is not loopback by its name.
	for _, c := range []struct{ name, store, mayBeStore, cause string }{
		{"control", "0.0.0.0:1", "", "connection refused"},
		{"on loopback", "localhost:1", "", ""},
		{"the pod may be the store", "0.0.0.0:1", "true", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			whileRunning(t, func() { awaitStartup(t, c.cause) },
				"UPSTREAM_BROKERS="+broker.ListenAddrs()[0], "IDEMPOTENCY_KEYS=orders json:id enforce", "IDEMPOTENCY_STORE=redis://"+c.store,
				"POD_WARNINGS=", inject.MayBeStoreVar+"="+c.mayBeStore)
		})
	}
}
