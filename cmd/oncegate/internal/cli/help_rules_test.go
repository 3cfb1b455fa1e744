package cli

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

// The help has each option of the manual, and each part and option in it is accepted.
func TestHelpForRules(t *testing.T) {
	t.Parallel()
	var help strings.Builder
	if code := clitest.Run(t, []string{"help", "rules"}, &help, &help); code != 0 {
		t.Fatalf("exit code %d:\n%s", code, &help)
	}
	rules := []string{regexp.MustCompile(`IDEMPOTENCY_KEYS='(.*)'`).FindStringSubmatch(help.String())[1]}
	placeholders := strings.NewReplacer("NAME", "id", "PATH", "id", "TOPIC", "left-out", "PARTS", "json:sum")
	for _, found := range regexp.MustCompile(`(?m)^  (\S+)  +\S`).FindAllStringSubmatch(help.String(), -1) {
		switch word := placeholders.Replace(found[1]); {
		case word == "compacted=enforce":
			rules = append(rules, "t record-key enforce "+word)
		case strings.Contains(word, "="):
			rules = append(rules, "t json:id enforce "+word)
		default:
			rules = append(rules, "t "+word+"+header:other enforce window=1h")
		}
	}
	if len(rules) < 15 {
		t.Fatalf("the help has only %q", rules)
	}
	for _, rule := range rules {
		if _, _, err := config.Load([]string{"UPSTREAM_BROKERS=kafka:9092", "SCHEMA_REGISTRY_URL=https://registry", "IDEMPOTENCY_KEYS=" + rule}); err != nil {
			t.Errorf("%s: %v", rule, err)
		}
	}
	manual, err := os.ReadFile("../../../../docs/reference/rules.md")
	if err != nil {
		t.Fatal(err)
	}
	options := regexp.MustCompile("`([a-z-]+=)").FindAllStringSubmatch(string(manual), -1)
	if len(options) < 5 {
		t.Fatalf("the manual names only %q", options)
	}
	for _, found := range options {
		if found[1] != "acks=" && !strings.Contains(help.String(), "\n  "+found[1]) { // that one is Kafka's
			t.Errorf("the help lacks the option %s", found[1])
		}
	}
}

func TestHelpHasEachKindOfID(t *testing.T) {
	t.Parallel()
	for _, k := range identity.Kinds() {
		if !regexp.MustCompile(`(?m)^  ` + k.String() + `[: ]`).MatchString(rulesHelp) {
			t.Errorf("the help lacks %s", k.Form())
		}
	}
}
