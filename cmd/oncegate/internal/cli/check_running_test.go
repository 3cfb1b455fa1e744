package cli

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/audited"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// checkSays runs oncegate check, and reports whether it has this exit code and prints this text.
func checkSays(t *testing.T, flags string, code int, text string) bool {
	var out strings.Builder
	return clitest.Run(t, strings.Fields("check "+flags), &out, &out) == code && strings.Contains(out.String(), text)
}

// idleOncegate starts an Oncegate that does not ask its only broker again by itself.
func idleOncegate(t *testing.T, settings ...string) *kfake.Cluster {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Close)
	startIdle(t, broker.ListenAddrs()[0], settings...)
	wait.Until(t, "it is ready", func() bool { return checkSays(t, "", 0, "ready\n") })
	return broker
}

func startIdle(t *testing.T, broker string, settings ...string) {
	cfg := podSettings(t, append(settings, "UPSTREAM_BROKERS="+broker, "UPSTREAM_REFRESH=1h", "STATUS_PAGE=off")...)
	ctx, terminate := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- serve(ctx, clitest.Environ(t), cfg, zap.NewNop()) }()
	t.Cleanup(func() { terminate(); <-served })
}

func TestCheckSaysThatTheBrokerIsGone(t *testing.T) {
	t.Parallel()
	broker := idleOncegate(t)
	wait.Until(t, "the strict check succeeds", func() bool { return checkSays(t, "--strict", 0, "ready\n") })
	broker.Close()
	wait.Until(t, "check says why, and keeps its exit code", func() bool { return checkSays(t, "", 0, "no broker can be reached") })
	wait.Until(t, "the strict check fails", func() bool { return checkSays(t, "--strict", 1, "not ready:\n- broker 0 can't be reached") })
}

func TestCheckSaysThatTheStoreIsDown(t *testing.T) {
	t.Parallel()
	store := redis.Start(t)
	idleOncegate(t, "IDEMPOTENCY_KEYS=t json:id enforce", "IDEMPOTENCY_STORE=redis://"+store.Addr)
	wait.Until(t, "the strict check succeeds", func() bool { return checkSays(t, "--strict", 0, "ready\n") })
	store.Kill()
	const down = "IDEMPOTENCY_STORE can't be used, so nothing can be produced"
	wait.Until(t, "check says why, and keeps its exit code", func() bool { return checkSays(t, "", 0, down) })
	if !checkSays(t, "--strict", 1, down) {
		t.Error("the strict check does not fail")
	}
	store.Restart(t)
	wait.Until(t, "the strict check succeeds again", func() bool { return checkSays(t, "--strict", 0, "ready\n") })
}

func TestCheckSaysThatDeadLettersCanNotBeWritten(t *testing.T) {
	t.Parallel()
	broker, policy := clitest.Broker(t), "compact"
	audited.CreateTopic(t, clitest.Producer(t, broker), "kept", 1, map[string]*string{"cleanup.policy": &policy})
	startIdle(t, broker, "IDEMPOTENCY_KEYS=t json:id enforce dead-letter=kept")
	wait.Until(t, "the strict check fails", func() bool { return checkSays(t, "--strict", 1, "batches with repeats get errors") })
}

// The server is ready, but does not tell its problems.
func TestCheckWithoutAListOfProblems(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	mux.HandleFunc("/readyz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ready") })
	server := httptest.NewServer(mux)
	defer server.Close()
	clitest.Set(t, "ADMIN_ADDRESS="+server.Listener.Addr().String())
	if !checkSays(t, "", 0, "it is not known") || !checkSays(t, "--strict", 1, "404") || !checkSays(t, "--strict --json", 2, "takes no other argument") {
		t.Error("only the strict check must fail")
	}
}

// A running Oncegate keeps its old rules if their file breaks. Docker's health check must not fail then.
func TestCheckWithABrokenFileOfRules(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "rules")
	write := func(rules string) {
		if err := os.WriteFile(file, []byte(rules), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("t json:id enforce")
	idleOncegate(t, "IDEMPOTENCY_KEYS_FILE="+file)
	write("t jsn:id enforce")
	if !checkSays(t, "", 0, "ready\n") {
		t.Error("check fails although Oncegate is ready")
	}
	if !checkSays(t, "--strict", 2, "IDEMPOTENCY_KEYS_FILE, rule 1") {
		t.Error("the strict check does not name the broken rule")
	}
}
