package inject

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// Only a controller gets the answer for a Deployment's pod, so the injector logs its warnings.
func TestWarningsAreLogged(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	i := &injector{sidecar: sidecarOf(t, small), log: zap.New(core)}
	for _, port := range []string{"8080", "9191"} {
		body := `{"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": {"uid": "1", "namespace": "pay", "object": {
			"metadata": {"generateName": "shop-5d4f-", "annotations": {"oncegate.io/upstream-brokers": "kafka:9092", "oncegate.io/env.ADMIN_ADDRESS": ":9191"}},
			"spec": {"containers": [{"name": "app", "ports": [{"containerPort": ` + port + `}]}]}}}}`
		i.handler().ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("POST", "/pods-of-namespace", strings.NewReader(body)))
	}
	if logs.Len() != 1 {
		t.Fatalf("the log has %v", logs.All())
	}
	if got := fmt.Sprint(logs.All()[0].ContextMap()); !strings.Contains(got, "namespace:pay pod:shop-5d4f-") || !strings.Contains(got, "uses port 9191") {
		t.Error(got)
	}
}

func TestAnnotate(t *testing.T) {
	const step = `[{"op":"%s","path":"/metadata/annotations/injector.oncegate.io~1warnings"%s}]`
	for name, c := range map[string]struct {
		has      map[string]string
		outcome  outcome
		warnings []string
		want     string
	}{
		"a second review adds":      {map[string]string{annotationWarned: "a"}, already, []string{"a", "b"}, fmt.Sprintf(step, "add", `,"value":"a\nb"`)},
		"a copy is replaced":        {map[string]string{annotationWarned: "a"}, injected, []string{"b\n c"}, fmt.Sprintf(step, "add", `,"value":"b c"`)},
		"a copy is removed":         {map[string]string{annotationWarned: "a"}, injected, nil, fmt.Sprintf(step, "remove", "")},
		"the pod must stay valid":   {map[string]string{"big": strings.Repeat("x", maxAnnotationBytes-10)}, injected, []string{"a"}, "null"},
		"the sidecar must start up": {map[string]string{}, injected, []string{strings.Repeat("x", maxWarningBytes), "a"}, fmt.Sprintf(step, "add", `,"value":"a"`)},
	} {
		got, _ := json.Marshal(annotate(&metadata{Annotations: c.has}, &decision{outcome: c.outcome, warnings: withPrefix(c.warnings)}))
		if string(got) != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
