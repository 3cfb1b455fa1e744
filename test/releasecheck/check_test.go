package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// The stages note that they have run. A stage fails while bin/break-NAME exists.
const makefile = `
one two:
	@echo $@ >>bin/ran; echo "--- PASS: Test (0s)"; echo "*** FIGURES: 3 faults, 0 lost"; test ! -e bin/break-$@
lacking:
	@echo $@ >>bin/ran; echo "--- PASS: Test (0s)"; echo "*** NOT RUN: TestPods: it needs root"
empty:
	@echo "--- PASS: Test (0s)"; echo "testing: warning: no tests to run"
fuzz:
	@echo "--- PASS: Test (0s)"; if [ -e bin/break-$@ ]; then touch found; exit 1; fi
eased:
	@echo "--- PASS: Test (0s)"; test -n "$$GOFLAGS$$PODS$(SEEDS)"
editing:
	@echo "--- PASS: Test (0s)"; echo more >>code
`

func shell(t *testing.T, script string) {
	t.Helper()
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

const commit = "git add . && git -c user.name=test -c user.email=test@example.com commit -qm change"

func enterRepository(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("Makefile", []byte(makefile), 0o644); err != nil {
		t.Fatal(err)
	}
	shell(t, "git init -q; mkdir -p bin test/results; echo /bin/ >.gitignore; touch code; "+commit)
}

// expect runs a check. ran are the stages that must run, and says is a part of the output or of the error.
func expect(t *testing.T, stages, only, ran string, succeeds bool, says string) {
	t.Helper()
	shell(t, ": >bin/ran")
	var out strings.Builder
	c := check{stages: strings.Fields(stages), only: strings.Fields(only), out: &out}
	err := c.run()
	if err != nil {
		out.WriteString(err.Error())
	}
	noted, _ := os.ReadFile("bin/ran")
	if got := strings.Join(strings.Fields(string(noted)), " "); got != ran || (err == nil) != succeeds || !strings.Contains(out.String(), says) {
		t.Fatalf("%q ran, with the error %v; want %q, success=%v, and %q in\n%s", got, err, ran, succeeds, says, &out)
	}
}

func TestACheckIsContinued(t *testing.T) {
	enterRepository(t)
	shell(t, "touch bin/break-one")
	expect(t, "one two", "", "one two", false, "Failed: one")
	shell(t, "rm bin/break-one")
	expect(t, "one two", "", "one", true, "has passed all stages")
	shell(t, commit) // the table
	expect(t, "one two", "", "", true, "    3 faults, 0 lost\n")
}

func TestAnotherRevisionOwesAllStages(t *testing.T) {
	enterRepository(t)
	expect(t, "one two", "", "one two", true, "has passed all stages")
	shell(t, "echo more >>code")
	expect(t, "one two", "", "", false, "commit these changes first")
	shell(t, commit)
	expect(t, "one two", "two", "two", true, "Passed only for another revision: one")
	expect(t, "one two", "", "one", true, "has passed all stages")
}

func TestNoAllClearWithoutTests(t *testing.T) {
	enterRepository(t)
	expect(t, "one lacking", "", "one lacking", true, "not run: TestPods: it needs root")
	expect(t, "one lacking", "", "lacking", true, "has not passed all stages")
	expect(t, "empty", "", "", false, "has found no test")
	expect(t, "one", "once", "", false, `there is no stage "once"`)
	expect(t, "editing", "", "", false, "does not count")
}

func TestAFailureThatLeavesAFile(t *testing.T) {
	enterRepository(t)
	expect(t, "fuzz", "", "", true, "has passed all stages")
	shell(t, "touch bin/break-fuzz")
	expect(t, "fuzz", "fuzz", "", false, "fuzz: FAILED")
	shell(t, "rm found")
	expect(t, "fuzz", "", "", false, "fuzz: FAILED")
}

func TestVariablesDoNotEaseAStage(t *testing.T) {
	enterRepository(t)
	t.Setenv("GOFLAGS", "-short")
	t.Setenv("PODS", "-test.short")
	t.Setenv("MAKEFLAGS", "SEEDS=1")
	expect(t, "eased", "", "", false, "Failed: eased")
}

func TestAStageBesideTheOthers(t *testing.T) {
	enterRepository(t)
	shell(t, "touch bin/break-one")
	var out strings.Builder
	c := check{stages: []string{"one", "two"}, beside: "one", out: &out}
	if err := c.run(); err == nil || !strings.Contains(out.String(), "Failed: one") || !strings.Contains(out.String(), "two: passed") {
		t.Errorf("%v\n%s", err, &out)
	}
}
