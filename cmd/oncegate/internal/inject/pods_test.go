package inject

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"go.yaml.in/yaml/v3"
	jsonpatch "gopkg.in/evanphx/json-patch.v4"
)

// small is a template with little in it, so that the dialogues stay readable.
const small = `
container:
  name: oncegate
  image: oncegate:1
  restartPolicy: Always
  ports: [{name: oncegate-admin, containerPort: 9191}]
  env:
  - {name: LISTEN_ADDRESS, value: "127.0.0.1:9092"}
  - {name: ADMIN_ADDRESS, value: ":9191"}
  - {name: GOMEMLIMIT, valueFrom: {resourceFieldRef: {resource: limits.memory}}}
  resources: {requests: {memory: 64Mi}}
  volumeMounts: [{name: oncegate-state, mountPath: /var/lib/oncegate}]
volumes: [{name: oncegate-state, emptyDir: {}}]
settings: {}
startAfter: [istio-init, istio-proxy]
`

// TestPods plays the dialogues: a pod, and the pod that the webhook makes of it. For
// every pod that gets a sidecar, it also checks that a second review changes nothing,
// and that everything that was in the pod is still there.
func TestPods(t *testing.T) {
	datadriven.Walk(t, "testdata/pods", func(t *testing.T, path string) {
		sidecar := sidecarOf(t, small)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "settings":
				sidecar.Settings = nil
				fromYAML(t, d.Input, &sidecar.Settings)
				return "ok\n"
			case "container":
				fromYAML(t, d.Input, &sidecar.Container)
				return "ok\n"
			case "template":
				fromYAML(t, d.Input, sidecar)
				return "ok\n"
			case "redirect":
				fromYAML(t, d.Input, &sidecar.Redirect)
				return "ok\n"
			case "pod":
				var fields []string
				d.MaybeScanArgs(t, "show", &fields)
				return ask(t, sidecar, d.Input, d.HasArg("by-namespace"), fields)
			}
			t.Fatalf("unknown command %s", d.Cmd)
			return ""
		})
	})
}

func sidecarOf(t *testing.T, text string) *template {
	s := new(template)
	fromYAML(t, text, s)
	return s
}

func fromYAML(t *testing.T, text string, into any) {
	t.Helper()
	var v any
	if err := yaml.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	j, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(j, into); err != nil {
		t.Fatal(err)
	}
}

// ask reviews a pod. With fields, it prints only these fields of the init containers.
func ask(t *testing.T, s *template, text string, byNamespace bool, fields []string) string {
	t.Helper()
	object := map[string]any{"metadata": map[string]any{}} // as the API server always sends
	fromYAML(t, text, &object)
	raw, err := json.Marshal(object)
	if err != nil {
		t.Fatal(err)
	}
	a, after := podAfter(t, s, raw, byNamespace)
	if a == nil {
		return string(after)
	}
	var out strings.Builder
	fmt.Fprintln(&out, a.outcome)
	for _, w := range a.warnings {
		fmt.Fprintln(&out, "warning:", w)
	}
	if len(a.patch) > 0 {
		if fields == nil {
			out.WriteString(readable(t, s, after))
		} else {
			out.WriteString(initFields(t, after, fields))
		}
		b, again := podAfter(t, s, after, byNamespace)
		if b == nil || b.outcome == injected || (b.outcome == skipped) != (a.outcome == skipped) || len(b.patch) != 0 {
			t.Errorf("a second review changes the pod again: %+v %s", b, again)
		}
		stillThere(t, "", raw, after)
	}
	return out.String()
}

// podAfter returns the answer and the patched pod. If the pod is refused, it returns
// nil and the reason.
func podAfter(t *testing.T, s *template, raw []byte, byNamespace bool) (*decision, []byte) {
	t.Helper()
	var p pod
	if err := json.Unmarshal(raw, &p); err != nil {
		t.Fatal(err)
	}
	a, err := s.pod(&p, byNamespace)
	if err != nil {
		return nil, fmt.Appendf(nil, "refused: %v\n", err)
	}
	text, err := json.Marshal(a.patch)
	if err != nil {
		t.Fatal(err)
	}
	if len(a.patch) == 0 {
		return a, raw
	}
	patch, err := jsonpatch.DecodePatch(text)
	if err != nil {
		t.Fatal(err)
	}
	after, err := patch.Apply(raw)
	if err != nil {
		t.Fatalf("the patch does not fit: %v\n%s", err, text)
	}
	return a, after
}

// readable prints a pod. It leaves out the parts of the sidecar that are in the
// template.
func readable(t *testing.T, s *template, text []byte) string {
	t.Helper()
	var p map[string]any
	if err := json.Unmarshal(text, &p); err != nil {
		t.Fatal(err)
	}
	inits, _ := p["spec"].(map[string]any)["initContainers"].([]any)
	for _, one := range inits {
		c, _ := one.(map[string]any)
		if c["name"] != containerName {
			continue
		}
		env, _ := c["env"].([]any)
		fixed, _ := s.Container["env"].([]any)
		c["env"] = slices.DeleteFunc(env, func(v any) bool {
			return slices.ContainsFunc(fixed, func(f any) bool { return reflect.DeepEqual(f, v) })
		})
		for name, value := range s.Container {
			if name != "name" && reflect.DeepEqual(c[name], value) {
				delete(c, name)
			}
		}
	}
	var out strings.Builder
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	if err := e.Encode(p); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// initFields prints the names of a pod's init containers, and some fields of Oncegate's.
func initFields(t *testing.T, text []byte, fields []string) string {
	t.Helper()
	var p struct {
		Spec struct{ InitContainers []map[string]json.RawMessage }
	}
	if err := json.Unmarshal(text, &p); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	for _, c := range p.Spec.InitContainers {
		name := strings.Trim(string(c["name"]), `"`)
		fmt.Fprintln(&out, name)
		for _, field := range fields {
			if strings.HasPrefix(name, containerName) && c[field] != nil {
				fmt.Fprintf(&out, "  %s: %s\n", field, strings.ReplaceAll(string(c[field]), `"`, ""))
			}
		}
	}
	return out.String()
}

// stillThere checks that everything in before is also in after: fields by name, and
// the elements of a list by their own name, in order. The value of a variable may
// change, and so may the sidecar's probes.
func stillThere(t *testing.T, path string, before, after []byte) {
	t.Helper()
	var b, a any
	if json.Unmarshal(before, &b) != nil || json.Unmarshal(after, &a) != nil {
		t.Fatal("no JSON")
	}
	missing(t, path, b, a)
}

func missing(t *testing.T, path string, before, after any) {
	t.Helper()
	switch b := before.(type) {
	case map[string]any:
		a, _ := after.(map[string]any)
		for name, value := range b {
			if strings.Contains(path, "env[") && name != "name" || strings.HasSuffix(path, "[oncegate]") && strings.HasSuffix(name, "Probe") {
				continue
			}
			if a[name] == nil {
				t.Errorf("%s.%s is gone", path, name)
				continue
			}
			missing(t, path+"."+name, value, a[name])
		}
	case []any:
		a, _ := after.([]any)
		at := 0
		for i, value := range b {
			v, ok := value.(map[string]any)
			if !ok {
				missing(t, fmt.Sprintf("%s[%d]", path, i), value, a[i])
				continue
			}
			for at < len(a) && a[at].(map[string]any)["name"] != v["name"] {
				at++
			}
			if at == len(a) {
				t.Errorf("%s[%v] is gone, or in another order", path, v["name"])
				return
			}
			missing(t, fmt.Sprintf("%s[%v]", path, v["name"]), value, a[at])
		}
	default:
		if fmt.Sprint(before) != fmt.Sprint(after) {
			t.Errorf("%s was %v and is %v", path, before, after)
		}
	}
}
