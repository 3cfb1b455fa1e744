package inject

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
)

// The pod in examples/payments gets a sidecar, and no warning.
func TestPodOfTheManual(t *testing.T) {
	t.Parallel()
	objects, err := os.ReadFile("../../../../examples/payments/payments.yaml")
	if err != nil {
		t.Fatal(err)
	}
	_, manifest, _ := strings.Cut(string(objects), "\nkind: Deployment\n")
	var deployment struct {
		Spec struct{ Template json.RawMessage }
	}
	fromYAML(t, manifest, &deployment)

	sidecar := sidecarOf(t, small)
	sidecar.Settings = map[string]string{"UPSTREAM_BROKERS": "kafka-1.kafka:9093"}
	decided, after := podAfter(t, sidecar, deployment.Spec.Template, false)
	if decided == nil || decided.outcome != injected || len(decided.warnings) > 0 {
		t.Fatalf("%+v\n%s", decided, after)
	}
}
