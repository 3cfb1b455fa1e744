package oncegate_test

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	testAndFirstLine = regexp.MustCompile(`(?m)^func (Test\w+)\(t \*testing\.T\) \{\s*(.*)`)
	levelSuffix      = regexp.MustCompile(`_(Slow|Alone|NoRace|Long)$`)
)

const skipCall = "tier.SkipUnlessNamed(t)"

// A test that skips itself, and that no target names, would never run.
func TestEachSlowTestRunsInOneTarget(t *testing.T) {
	commands := commandsOf(t, "more", "release-stages")
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") || path == "levels_test.go" {
			return err
		}
		text, err := os.ReadFile(path)
		calls := strings.Count(string(text), skipCall)
		for _, test := range testAndFirstLine.FindAllStringSubmatch(string(text), -1) {
			name, suffix := test[1], levelSuffix.FindString(test[1])
			if suffix == "" {
				continue
			}
			calls--
			if !strings.HasPrefix(test[2], skipCall) {
				t.Errorf("%s: %s must begin with %s", path, name, skipCall)
			}
			if n := countRuns(commands, suffix, filepath.Dir(path)); n != 1 {
				t.Errorf("%s: the Makefile runs %s %d times; list its package once for -run %s", path, name, n, suffix)
			}
		}
		if calls > 0 {
			t.Errorf("%s: %s must be the first line of a test whose name matches %s", path, skipCall, levelSuffix)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

var unseeded = regexp.MustCompile(`\brand\.(N|Int\w*|Uint\w*|Float\w+|Perm|Shuffle)\(`)

// A red run can be repeated only if its random numbers come from a seed.
func TestNoTestDrawsWithoutASeed(t *testing.T) {
	excused := []string{"test/kit/dice/dice.go", "test/kit/kafka/ports.go"} // the seed itself, and ports that must differ between processes
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		isTest := strings.HasSuffix(path, "_test.go") || strings.HasSuffix(path, ".go") && slices.Contains(strings.Split(path, "/"), "test")
		if err != nil || !isTest || slices.Contains(excused, path) {
			return err
		}
		text, err := os.ReadFile(path)
		if call := unseeded.Find(text); call != nil {
			t.Errorf("%s calls %s…); use test/kit/dice", path, call)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// commandsOf returns the lines that make would run.
func commandsOf(t *testing.T, targets ...string) []string {
	t.Helper()
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip(err)
	}
	cmd := exec.Command("make", append([]string{"--dry-run"}, targets...)...)
	cmd.Env = append(os.Environ(), "MAKEFLAGS=") // not those of a make that runs this test
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return strings.Split(string(out), "\n")
}

// countRuns returns how many of the commands run a folder's tests with this suffix.
func countRuns(commands []string, suffix, folder string) (n int) {
	hasFolder := func(pattern string) bool {
		top, isTree := strings.CutSuffix(pattern, "/...")
		return top == "./"+folder || isTree && strings.HasPrefix("./"+folder, top+"/")
	}
	for _, command := range commands {
		_, packages, _ := strings.Cut(command, " -run "+suffix+" ")
		if slices.ContainsFunc(strings.Fields(packages), hasFolder) {
			n++
		}
	}
	return n
}
