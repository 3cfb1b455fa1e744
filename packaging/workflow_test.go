package packaging_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// workflowStep returns the script of a step in the workflow for tags.
func workflowStep(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../.github/workflows/publish.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var workflow struct {
		Jobs map[string]struct{ Steps []struct{ Name, Run string } }
	}
	if err := yaml.Unmarshal(text, &workflow); err != nil {
		t.Fatal(err)
	}
	for _, step := range workflow.Jobs["publish"].Steps {
		if step.Name == name {
			return step.Run
		}
	}
	t.Fatalf("the workflow has no step %q", name)
	return ""
}

// A function takes the place of Docker, and prints what it gets.
func TestWorkflowLogsIn(t *testing.T) {
	t.Parallel()
	script := `docker() { echo "$* $(cat)"; }` + "\n" + workflowStep(t, "Log in")
	for _, c := range []struct {
		registry, user, password string
		want                     string
		fails                    bool
	}{
		{"oci://Registry.example.com/team", "me", "mine", "login registry.example.com --username me --password-stdin mine", false},
		{"GHCR.io/Team", "", "", "login ghcr.io --username actor --password-stdin own-token", false},
		{"ghcr.io/team", "me", "mine", "login ghcr.io --username me --password-stdin mine", false},
		{"ghcr.io.example.com/team", "", "", "an earlier step must have logged in", false},
		{"registry.example.com", "me", "", "REGISTRY_PASSWORD: is not among the secrets", true},
		{"", "me", "mine", "REGISTRY: is not among the variables", true},
	} {
		step := exec.Command("bash", "-ec", script)
		step.Env = append(os.Environ(), "GITHUB_ACTOR=actor", "GITHUB_TOKEN=own-token",
			"REGISTRY="+c.registry, "REGISTRY_USER="+c.user, "REGISTRY_PASSWORD="+c.password)
		text, err := step.CombinedOutput()
		if (err != nil) != c.fails || !strings.Contains(string(text), c.want) || strings.Count(string(text), "\n") != 1 {
			t.Errorf("%+v: %v\n%s", c, err, text)
		}
	}
}
