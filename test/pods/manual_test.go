package pods

import (
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// TestManual follows "From nothing to a first pod" in docs/kubernetes.md. Only its first step, the
// push to a registry, is replaced: the nodes get the image directly.
func TestManual(t *testing.T) {
	if testing.Short() {
		t.Skip("not in the short form")
	}
	load(t)
	steps := firstSteps(t)
	install, annotate, verify := steps[1], steps[2], steps[3]
	s := newStage(t, "manual")
	ours, control := s.control(t, "payments"), s.control(t, "control")
	nameKafka(t, ours.bootstrap)

	r := release{"oncegate"}
	if must(t, r.kubectl("get", "namespace", "oncegate", "--ignore-not-found")) != "" {
		t.Fatal("the namespace oncegate exists, so this cluster is not only for tests")
	}
	r.removeAfter(t)
	r.uninstallAfter(t)
	shell := func(script string) string {
		t.Helper()
		// The reader works in the application's namespace.
		c := command("bash", "-ec", `kubectl() { command kubectl --namespace "$0" "$@"; }`+"\n"+script, string(s.space))
		c.Dir = *current
		return must(t, c)
	}
	shell(install)

	var template struct{ Metadata struct{ Annotations object } }
	check(t, yaml.Unmarshal([]byte(annotate), &template))
	ours.annotations = template.Metadata.Annotations
	deploy(t, 1, ours, control)
	for line := range strings.Lines(strings.TrimSpace(verify)) {
		script, want, _ := strings.Cut(line, "# ")
		if got := shell(script); strings.TrimSpace(got) != strings.TrimSpace(want) {
			t.Errorf("%s prints %q, and the manual says %q", script, got, want)
		}
	}
	loseAnswers(t, ours, control)
	end(t, ours, control)
	ours.expectOnce(t)
	control.expectDuplicates(t)
}

// firstSteps returns the code blocks of "From nothing to a first pod".
func firstSteps(t *testing.T) []string {
	t.Helper()
	steps := blocks(section(t, "docs/kubernetes.md", "From nothing to a first pod"))
	if len(steps) != 4 {
		t.Fatalf("the manual has %d steps, and this test knows 4", len(steps))
	}
	return steps
}

// The pages have all that TestManual and TestPayments take from them. This test needs no cluster.
func TestPagesHaveTheirSteps(t *testing.T) {
	t.Parallel()
	firstSteps(t)
	readExample(t)
}

// section returns the text under a heading of a page.
func section(t *testing.T, page, heading string) string {
	t.Helper()
	whole, err := os.ReadFile("../../" + page)
	check(t, err)
	_, text, _ := strings.Cut(string(whole), "## "+heading+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	return text
}

// blocks returns the code blocks in a text.
func blocks(text string) (all []string) {
	for _, m := range regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(text, -1) {
		all = append(all, m[1])
	}
	return all
}

// nameKafka makes kafka-1.kafka:9092 and kafka-2.kafka:9092 lead to an address of this machine.
func nameKafka(t *testing.T, address string) {
	t.Helper()
	s := newSpace(t, "kafka")
	_, digits, _ := net.SplitHostPort(address)
	port, _ := strconv.Atoi(digits)
	for _, name := range []string{"kafka-1", "kafka-2"} {
		must(t, s.create(manifest("v1", "Service", name, object{"ports": []object{{"port": 9092}}})))
		must(t, s.create(object{
			"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
			"metadata": object{"name": name, "labels": object{"kubernetes.io/service-name": name}},
			"ports":    []object{{"name": "", "port": port}}, "endpoints": []object{{"addresses": []string{host}}},
		}))
	}
}
