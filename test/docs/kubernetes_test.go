package docs

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// An annotation has no effect on a pod that gets no sidecar. So each example names the sidecar's address itself.
func TestPodsCantBypassTheSidecar(t *testing.T) {
	t.Parallel()
	type variable struct{ Name, Value string }
	type template struct {
		Metadata struct{ Annotations map[string]string }
		Spec     struct {
			Containers []struct{ Env []variable }
			Template   *template
		}
	}
	manifest, err := os.ReadFile(root + "examples/payments/payments.yaml")
	if err != nil {
		t.Fatal(err)
	}
	_, deployment, _ := strings.Cut(string(manifest), "\nkind: Deployment\n")
	checked := 0
	for _, b := range append(blocks(t, "yaml"), block{name: "payments.yaml", text: deployment}) {
		if !strings.Contains(b.text, "oncegate.io/bootstrap-env") {
			continue
		}
		checked++
		pod := new(template)
		if err := yaml.Unmarshal([]byte(b.text), pod); err != nil {
			t.Fatalf("%s: %v", b.name, err)
		}
		if pod.Spec.Template != nil {
			pod = pod.Spec.Template
		}
		want := variable{pod.Metadata.Annotations["oncegate.io/bootstrap-env"], "127.0.0.1:9092"}
		if want.Name == "true" {
			want.Name = "KAFKA_BOOTSTRAP_SERVERS"
		}
		if len(pod.Spec.Containers) == 0 || !slices.Contains(pod.Spec.Containers[0].Env, want) {
			t.Errorf("%s does not set %s to %s", b.name, want.Name, want.Value)
		}
	}
	if checked < 3 {
		t.Errorf("only %d pods were found", checked)
	}
}

// Without these flags, Helm drops the earlier values, or takes another chart.
func TestUpgradesAreComplete(t *testing.T) {
	t.Parallel()
	upgrade := regexp.MustCompile(`helm upgrade .*`)
	checked := 0
	for _, b := range blocks(t, "sh") {
		for _, command := range upgrade.FindAllString(strings.ReplaceAll(b.text, "\\\n", ""), -1) {
			checked++
			for _, flag := range []string{"--namespace", "--version", "--reset-then-reuse-values"} {
				if !slices.Contains(strings.Fields(command), flag) {
					t.Errorf("%s: helm upgrade lacks %s", b.name, flag)
				}
			}
		}
	}
	if checked == 0 {
		t.Error("no page has the command")
	}
}
