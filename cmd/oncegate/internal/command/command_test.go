package command

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/internal/config"
)

// load returns an environment, and its settings.
func load(t *testing.T, variables ...string) (config.Environ, *config.Config) {
	t.Helper()
	env := config.Environ{"UPSTREAM_BROKERS=kafka:9092"}.With(variables...)
	cfg, _, err := config.Load(env)
	if err != nil {
		t.Fatal(err)
	}
	return env, &cfg
}

func TestACommandBringsItsWholeRule(t *testing.T) {
	for _, rule := range []string{
		"json:id enforce dead-letter=letters",
		"avro:id observe compare=avro:amount conflict=drop precaution=on dead-letter=letters",
		"header:id enforce window=2h compare=json:amount conflict=reject missing=reject dead-letter=letters",
	} {
		env, cfg := load(t, "IDEMPOTENCY_KEYS=pay* "+rule, "IDEMPOTENCY_WINDOW=7d", "IDEMPOTENCY_DELIVERY_HEADERS=round,try-*", "SCHEMA_REGISTRY_URL=https://me:private@registry")
		want := cfg.IdempotencyKeys[0]
		for _, b := range []Builder{ForPage(env, cfg), ForTool(env, cfg, "kafka:9092", "")} {
			line := b.Conflicts(&want, "payments")
			inFront, _, _ := strings.Cut(string(line), " oncegate restore ")
			words, err := exec.Command("sh", "-c", `printf '%s\n' `+inFront).Output()
			if err != nil || strings.Contains(string(line), "private") {
				t.Fatalf("%s: %v", line, err)
			}
			pasted, _, err := config.Load(append(strings.Split(strings.TrimSpace(string(words)), "\n"), "UPSTREAM_BROKERS=kafka:9092"))
			if err != nil {
				t.Fatalf("%s: %v", line, err)
			}
			got := pasted.IdempotencyKeys[0]
			hasWindow := got.IDWindow() == want.IDWindow()
			got.Topics, got.Window, got.DefaultWindow = want.Topics, want.Window, want.DefaultWindow
			if got != want || !hasWindow {
				t.Errorf("%s gives %#v", line, got)
			}
		}
	}
}

func TestACommandWithoutARuleBringsTheWindow(t *testing.T) {
	env, cfg := load(t, "IDEMPOTENCY_WINDOW=7d", "IDEMPOTENCY_DELIVERY_HEADERS=round")
	const want = "IDEMPOTENCY_WINDOW=7d IDEMPOTENCY_DELIVERY_HEADERS=round oncegate restore --brokers kafka:9092 --dead-letter letters --topic payments"
	if got := ForTool(env, cfg, "kafka:9092", "").Restore(nil, "payments", "letters"); got != want {
		t.Errorf("it is %s", got)
	}
}

func TestACommandInAPodNeedsNoShell(t *testing.T) {
	env, cfg := load(t, "IDEMPOTENCY_KEYS=payments json:id enforce compare=json:amount dead-letter=letters", "POD_WARNINGS=")
	name, _ := os.Hostname()
	for _, b := range []Builder{ForPage(env, cfg), ForTool(env, cfg, "kafka:9092", "")} {
		line := string(b.Conflicts(&cfg.IdempotencyKeys[0], "payments"))
		if !strings.HasPrefix(line, "kubectl exec "+name+" -n ") || !strings.Contains(line, " -c oncegate -- /oncegate restore ") || strings.Contains(line, "=") {
			t.Errorf("it is %s", line)
		}
	}
	if got := namespaceIn("nameserver 10.96.0.10\nsearch shop.svc.cluster.local svc.cluster.local cluster.local\n"); got != "shop" {
		t.Errorf("the namespace is %q", got)
	}
}
