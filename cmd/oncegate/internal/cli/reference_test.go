package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/docs"
)

const renewReference = "go test ./cmd/oncegate/internal/cli -run Reference -update"

// helpBlock returns what oncegate help prints for args, as a code block.
func helpBlock(t *testing.T, args ...string) string {
	t.Helper()
	var help strings.Builder
	if code := clitest.Run(t, append([]string{"help"}, args...), &help, &help); code != 0 {
		t.Fatalf("help %q has the exit code %d:\n%s", args, code, &help)
	}
	return "```text\n" + help.String() + "```\n"
}

// The reference of commands has the help of each command that has one of its own.
func TestReferenceOfCommands(t *testing.T) {
	t.Parallel()
	overview := helpBlock(t)
	want := overview
	for _, found := range regexp.MustCompile(`(?m)^  oncegate (\w+)  `).FindAllStringSubmatch(usage, -1) {
		if help := helpBlock(t, found[1]); help != overview {
			want += fmt.Sprintf("\n## %s\n\n%s", found[1], help)
		}
	}
	docs.Check(t, "../../../../docs/reference/commands.md", "<!-- commands:begin -->\n", "<!-- commands:end -->", want, *update, renewReference)
}

func TestReferenceOfRules(t *testing.T) {
	t.Parallel()
	docs.Check(t, "../../../../docs/reference/rules.md", "<!-- rules:begin -->\n", "<!-- rules:end -->", helpBlock(t, "rules"), *update, renewReference)
}
