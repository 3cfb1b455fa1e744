package inject

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// numbered returns n names, separated by commas.
func numbered(format string, n int) string {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf(format, i)
	}
	return strings.Join(names, ",")
}

// reviewWith returns the response for a pod with more annotations and with containers, both as JSON.
func reviewWith(t *testing.T, annotations, containers string) *response {
	t.Helper()
	object := fmt.Sprintf(`{"metadata":{"annotations":{"oncegate.io/inject":"true","oncegate.io/upstream-brokers":"k:1",%s}},"spec":{"containers":[%s]}}`, annotations, containers)
	i := &injector{sidecar: sidecarOf(t, small)}
	out, err := respondTo(fmt.Appendf(nil, reviewOfPod, object), i.pod(false), func(*request, *decision, error) {})
	if err != nil {
		t.Fatal(err)
	}
	return out.Response
}

func TestLargePodsGetSmallResponses(t *testing.T) {
	t.Parallel()
	variables := func(n int) string { return `"oncegate.io/bootstrap-env":"` + numbered("V%d", n) + `"` }
	containers := func(n int) string { return numbered(`{"name":"c%d"}`, n) }
	long := strings.Repeat("a", 100_000)
	for _, c := range []struct{ name, annotations, containers, refusal string }{
		{"the most variables", variables(maxNames), containers(maxVariables / maxNames), ""},
		{"many names", variables(10_000), containers(10), "has more than 100 names"},
		{"many variables", variables(maxNames), containers(100), "would set 10000 variables"},
		{"many containers", variables(1), containers(10_000), "has 10000 containers"},
		{"a long variable", `"oncegate.io/bootstrap-env":"` + long + `"`, containers(100), "is not the name of a variable"},
		{"a long address", variables(10) + `,"oncegate.io/env.LISTEN_ADDRESS":"` + long + `:1"`, containers(100), "is not host:port"},
		{"many settings", numbered(`"oncegate.io/env.UPSTREAM_%d":"x"`, 9000), containers(1), "more than 500"},
		{"a long setting", `"oncegate.io/env.A` + strings.ToUpper(long) + `":"x"`, containers(1), "is too long"},
		{"a long value", `"oncegate.io/env.A":"` + strings.Repeat(long, 20) + `"`, containers(1), "that Kubernetes allows"},
		{"many warnings", `"oncegate.io/env.BROKER_LISTEN_BASE":"10000","oncegate.io/env.BROKER_LISTEN_COUNT":"9000"`, `{"name":"` + long + `","ports":[` + numbered(`{"containerPort":1%04d}`, 1000) + `]}`, ""},
		{"one variable many times", variables(2), `{"name":"c","env":[` + strings.Repeat(`{"name":"V1"},`, 20_000) + `{}]}`, "would set 20001 variables"},
	} {
		r := reviewWith(t, c.annotations, c.containers)
		if r.Allowed != (c.refusal == "") || !r.Allowed && !strings.Contains(r.Status.Message, c.refusal) {
			t.Errorf("%s: allowed is %t: %.400s", c.name, r.Allowed, fmt.Sprint(r.Status))
		}
		if text, _ := json.Marshal(r); len(text) > 1<<20 {
			t.Errorf("%s: the response has %d KiB", c.name, len(text)>>10)
		}
	}
}

// The text of a refusal is logged, too.
func TestRefusalsQuoteNoSecret(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"upstream-sasl-password", "env.upstream_sasl_password", "password", "secret", "files"} {
		r := reviewWith(t, `"oncegate.io/`+name+`":"Hunter2"`, `{"name":"app"}`)
		if r.Allowed || strings.Contains(r.Status.Message, "Hunter2") {
			t.Errorf("%s: %+v", name, r.Status)
		}
	}
}
