package recipes

import (
	"encoding/json"
	"os/exec"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// checkAdvice runs Oncegate's commands on a topic that a program has filled with repeats. check kafka
// must accept the recipe's rule, and audit --suggest must not enforce another one.
func checkAdvice(t *testing.T, c *kafka.Cluster, topic string, r recipe) {
	t.Helper()
	run := func(settings []string, args ...string) ([]byte, error) {
		cmd := exec.Command(binary, args...)
		cmd.Env = append(settings, "UPSTREAM_BROKERS="+c.Bootstrap()[0])
		return cmd.Output()
	}
	rule := strings.Fields(r.settings(t)[0])
	rule[0] = "IDEMPOTENCY_KEYS=" + topic
	if out, err := run([]string{strings.Join(rule, " ")}, "check", "kafka"); err != nil {
		t.Errorf("check kafka refuses the recipe's rule: %v\n%s", err, out)
	}
	out, _ := run(nil, "audit", "--topic", topic, "--suggest", "--json") // the exit code is 1 without a rule
	var advice struct{ Rules string }
	if err := json.Unmarshal(out, &advice); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Logf("suggested for %s: %q", topic, advice.Rules)
	if strings.Contains(advice.Rules, " enforce") && strings.Fields(advice.Rules)[1] != rule[1] {
		t.Errorf("audit --suggest enforces another id than the recipe:\n%s", out)
	}
}
