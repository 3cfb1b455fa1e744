package packaging_test

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// text/template calls methods by their names, so the linker would keep them all. build.sh says what that costs.
func TestReleaseHasNoTemplates(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile("build.sh")
	if err != nil {
		t.Fatal(err)
	}
	tags := regexp.MustCompile(`-tags (\S+)`).FindSubmatch(script)
	if tags == nil {
		t.Fatal("build.sh has no tags")
	}
	packages, err := exec.Command("go", "list", "-deps", "-tags", string(tags[1]), "../cmd/oncegate").Output()
	if err != nil {
		t.Fatal(err)
	}
	if slices.Contains(strings.Fields(string(packages)), "text/template") {
		t.Error("the released binary imports text/template")
	}
}
