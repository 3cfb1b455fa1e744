package cli

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/setup"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/telemetry"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// The rules for keys follow their file. A file with faults changes nothing, and the log has all
// of them.
func TestWatchRules(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "rules")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(file+"-new", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(file+"-new", file); err != nil {
			t.Fatal(err)
		}
	}
	write("a key observe")
	clitest.Set(t, "IDEMPOTENCY_KEYS_FILE="+file)
	clitest.Set(t, "IDEMPOTENCY_DELIVERY_HEADERS=x-try-* attempt")
	clitest.Set(t, "UPSTREAM_BROKERS=a:1")
	cfg, _, err := config.Load(clitest.Environ(t))
	if err != nil {
		t.Fatal(err)
	}
	core, logs := observer.New(zap.InfoLevel)
	used := make(chan []idtable.Rule, 10)
	ctx, stop := context.WithTimeout(t.Context(), 30*time.Second)
	defer stop()
	use := func(r config.Rules) error {
		used <- tableRules(r)
		return nil
	}
	go followFiles(ctx, nil, &rulesFile{env: clitest.Environ(t), cfg: &cfg, use: use, page: new(telemetry.Warnings), log: zap.New(core)})

	write("a key on\nb/c key observe")
	const faults = `IDEMPOTENCY_KEYS_FILE, rule 1: "on" is neither observe nor enforce; IDEMPOTENCY_KEYS_FILE, rule 2: "b/c" can't be the name of a topic; * stands for any characters`
	wait.Until(t, "the faults are logged", func() bool { return logs.Len() > 0 })
	if all := logs.All(); len(all) != 1 || all[0].ContextMap()["error"] != faults {
		t.Fatalf("the log has %v", all)
	}
	write("a*,!ab key enforce")
	select {
	case got := <-used:
		if want := (idtable.Rule{Topics: "a*,!ab", By: records.ByKey, Deliveries: "attempt,x-try-*"}); len(got) != 1 || got[0] != want {
			t.Errorf("the rules are %+v", got)
		}
	case <-ctx.Done():
		t.Fatal("the new rules are not used")
	}
	write("\ufeff# new\r\n.* json:id enforce window=7d\r\n")
	wait.Until(t, "the new rule is logged, with a warning", func() bool {
		return logs.FilterField(zap.String("window", "7d")).Len() == 1 && logs.FilterMessageSnippet("write *").Len() == 1
	})
}

func TestDeliveryHeaders(t *testing.T) {
	t.Parallel()
	clitest.Set(t, "IDEMPOTENCY_DELIVERY_HEADERS=try")
	clitest.Set(t, "UPSTREAM_BROKERS=a:1")
	cfg, _, err := config.Load(append(clitest.Environ(t), "IDEMPOTENCY_KEYS=a header:id enforce"))
	if err != nil || idConfig(&cfg, zap.NewNop()).Rules[0].Deliveries != "try" {
		t.Errorf("%+v, %v", cfg.IdempotencyKeys, err)
	}
}

func TestEachRuleIsLogged(t *testing.T) {
	t.Parallel()
	cfg, _, err := config.Load([]string{"UPSTREAM_BROKERS=a:1", "IDEMPOTENCY_KEYS=a json:id enforce window=1w missing=reject; b header:id observe conflict=drop"})
	if err != nil {
		t.Fatal(err)
	}
	want := idtable.Rule{Topics: "a", By: records.ByParts, Parts: "json:id", Window: 7 * 24 * time.Hour, RejectMissing: true, KeepsConflicts: true}
	if got := tableRules(cfg.IdempotencyKeys)[0]; got != want {
		t.Errorf("%+v", got)
	}
	core, logs := observer.New(zap.InfoLevel)
	logRules(cfg.IdempotencyKeys, zap.New(core))
	for i, want := range []string{
		"map[missing:reject rule:a json:id enforce window=7d missing=reject window:7d]",
		"map[conflict:drop missing:store rule:b header:id observe conflict=drop window:1d]",
	} {
		if got := fmt.Sprint(logs.All()[i].ContextMap()); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

// A registry whose files are wrong stops only the rules that need it, also later ones.
func TestARegistryThatCanNotBeUsed(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "rules")
	load := func(rules string) *config.Config {
		if err := os.WriteFile(file, []byte(rules), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, _, err := config.Load(clitest.Environ(t))
		if err != nil {
			t.Fatal(err)
		}
		return &cfg
	}
	clitest.SetWithPorts(t, "UPSTREAM_BROKERS=a:1", "IDEMPOTENCY_KEYS_FILE="+file, "SCHEMA_REGISTRY_URL=https://127.0.0.1:1", "SCHEMA_REGISTRY_TLS_CA_FILE="+file)
	cfg, warned := load("a key observe"), ""
	if registry, err := setup.RegistryForRules(cfg, zap.NewNop(), func(text string) { warned = text }); registry != nil || err != nil || !strings.Contains(warned, "TLS_CA_FILE") {
		t.Errorf("%v, %v, %q", registry, err, warned)
	}
	if _, err := setup.RegistryForRules(load("a avro:id enforce"), zap.NewNop(), nil); err == nil {
		t.Error("a rule with avro: starts")
	}
	core, logs := observer.New(zap.InfoLevel)
	go followFiles(t.Context(), nil, &rulesFile{env: clitest.Environ(t), cfg: cfg, page: new(telemetry.Warnings), log: zap.New(core)})
	wait.Until(t, "the file is read", func() bool { return logs.Len() > 0 })
	if got := fmt.Sprint(logs.All()[0].ContextMap()); !strings.Contains(got, "restart Oncegate") {
		t.Error(got)
	}
}
