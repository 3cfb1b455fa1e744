package config

import (
	"strings"
	"testing"
)

func TestFaultsElsewhere(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		variables string
		complete  bool
		fault     string
	}{
		{"", true, ""},
		{"UPSTREAM_TLS=maybe", false, "UPSTREAM_TLS="},
		{"UPSTREAM_TLS=$(SECURE)", true, ""},
		{"IDEMPOTENCY_KEYS=$(RULES)", false, ""},
		{"UPSTREAM_TLS=$(SECURE) UPSTREAM_TLS_CA_FILE=/there/ca.pem", true, ""},
		{"UPSTREAM_TLS_CA_FILE=/there/ca.pem", true, "UPSTREAM_TLS=off"},
		{"UPSTREAM_TLS_CA_FILE=/there/ca.pem", false, ""},
		{"UPSTREAM_TLS_CA_FILE=/there/ca.pem UPSTREAM_PROPERTIES_FILE=/there/client.properties", true, ""},
		{"UPSTREAM_TLS=on UPSTREAM_TLS_CERT_FILE=/there/both.p12 UPSTREAM_TLS_KEY_PASSWORD=x", true, ""},
		{"UPSTREAM_SASL_MECHANISM=PLAIN UPSTREAM_SASL_PASSWORD_FILE=/there/password", true, "needs UPSTREAM_SASL_USER"},
		{"UPSTREAM_SASL_MECHANISM=PLAIN UPSTREAM_SASL_PASSWORD_FILE=/there/password UPSTREAM_SASL_USER=u", true, ""},
		{"UPSTREAM_SASL_MECHANISM=AWS_MSK_IAM", true, ""},
		{"MEMORY_BUDGET_BYTES=32MiB", true, ""},
		{"SCHEMA_REGISTRY_URL=registry", true, ""},
	} {
		given := asGiven(strings.Fields("UPSTREAM_BROKERS=kafka:9092 " + c.variables))
		if got := strings.Join(FaultsElsewhere(given, c.complete), "\n"); !strings.Contains(got, c.fault) || c.fault == "" && got != "" {
			t.Errorf("%s, complete %v: the faults are %q, want %q", c.variables, c.complete, got, c.fault)
		}
	}
}

// A pod is refused for these faults. So a file that is not on this machine must never cause one.
func TestFilesElsewhereAreNotRead(t *testing.T) {
	t.Parallel()
	for i := range settings {
		if s := &settings[i]; s.isPath() {
			given := map[string]string{"UPSTREAM_BROKERS": "kafka:9092", s.name: "/there/file"}
			for _, fault := range FaultsElsewhere(given, true) {
				if strings.Contains(fault, "/there/file") || strings.Contains(fault, "/dev/null") || strings.Contains(fault, "can't be used") {
					t.Errorf("%s: %s", s.name, fault)
				}
			}
		}
	}
}

func TestFaultsElsewhereNameOnlyWhatIsSet(t *testing.T) {
	t.Parallel()
	given := map[string]string{"UPSTREAM_BROKERS": "kafka:9092", "UPSTREAM_TLS": "off", "UPSTREAM_TLS_CERT_FILE": "/there/both.pem"}
	got := strings.Join(FaultsElsewhere(given, true), "\n")
	if !strings.Contains(got, "UPSTREAM_TLS_CERT_FILE") || strings.Contains(got, "UPSTREAM_TLS_KEY_FILE") {
		t.Errorf("the faults are %q", got)
	}
}
