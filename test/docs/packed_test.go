package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The manual in the archives and in the Debian package has every file that its pages link to, and no source.
func TestPackedManualHasNoDeadLinks(t *testing.T) {
	t.Parallel()
	folder := filepath.Join(t.TempDir(), "manual")
	if out, err := exec.Command(root+"packaging/manual.sh", folder).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, name := range []string{"rules.yaml", "dashboard.json"} { // for users without Helm
		if _, err := os.Stat(filepath.Join(folder, "charts/oncegate/files", name)); err != nil {
			t.Error(err)
		}
	}
	entries, err := os.ReadDir(folder)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	if want := "CHANGELOG.md README.md SECURITY.md charts docs examples"; strings.Join(names, " ") != want {
		t.Errorf("the packed manual has %s, and not %s", names, want)
	}
	packed := slices.DeleteFunc(pages(t), func(p page) bool {
		return slices.Contains([]string{"CONTRIBUTING.md", "docs/dev/design.md", "docs/dev/testing.md"}, p.path)
	})
	for i, p := range packed {
		text, err := os.ReadFile(filepath.Join(folder, p.path))
		if err != nil {
			t.Fatal(err)
		}
		packed[i].text = string(text)
	}
	for path := range linked(packed...) {
		if strings.Contains(path, ":/") { // on the web
			continue
		}
		if _, err := os.Stat(filepath.Join(folder, path)); err != nil {
			t.Errorf("the packed manual lacks %s", path)
		}
	}
}
