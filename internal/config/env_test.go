package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestEnv(t *testing.T) {
	t.Parallel()
	environ := []string{
		"UPSTREAM_BROKERS=a:1, b:2", "MAX_FRAME_BYTES=2MiB", "RAISE_ACKS=off", "LISTEN_ADDRESS=127.0.0.1:5000", "LISTEN_ADMIN_REQUESTS=CreateTopics",
		"UPSTREAM_SASL_MECHANISM=PLAIN", "UPSTREAM_SASL_USER=me\nSTAMP=off", "UPSTREAM_SASL_PASSWORD=hunter2",
		"IDEMPOTENCY_KEYS=a header:id enforce\nb key observe", "IDEMPOTENCY_STORE=redis://c:3/4",
	}
	c, _, err := Load(environ)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(c.Env(environ)), "\n")
	if len(lines) != len(settings) {
		t.Errorf("%d lines for %d settings", len(lines), len(settings))
	}
	for _, want := range []string{
		"UPSTREAM_BROKERS=a:1,b:2", "MAX_FRAME_BYTES=2097152", "RAISE_ACKS=off", "STAMP=on", "DEDUP_IDLE=5m0s", "BROKER_LISTEN_BASE=5001",
		"LISTEN_ADMIN_REQUESTS=CreateTopics", `UPSTREAM_SASL_USER="me\nSTAMP=off"`, "UPSTREAM_SASL_PASSWORD=[redacted]", "UPSTREAM_SASL_CLIENT_SECRET=",
		"IDEMPOTENCY_KEYS=a header:id enforce; b key observe", "IDEMPOTENCY_STORE=redis://c:3/4", "STATE_DIR=",
	} {
		if !slices.Contains(lines, want) {
			t.Errorf("no line %s in %q", want, lines)
		}
	}
}

func TestSecretInAUsersNameIsNotPrinted(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"UPSTREAM_SASL_USER", "UPSTREAM_SASL_CLIENT_ID", "IDEMPOTENCY_STORE_USER", "SCHEMA_REGISTRY_USER"} {
		environ := []string{"UPSTREAM_BROKERS=kafka:9092", "SCHEMA_REGISTRY_URL=https://registry", name + "=key:hunter2"}
		c, warnings, err := Load(environ)
		if all := fmt.Sprint(c.Values(environ), c.Env(environ), warnings, err); strings.Contains(all, "hunter2") {
			t.Errorf("the secret in %s is printed", name)
		}
	}
}
