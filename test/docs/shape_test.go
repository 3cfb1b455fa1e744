package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// linked returns the paths to which the pages link, from root.
func linked(all ...page) map[string]bool {
	paths := make(map[string]bool)
	for _, p := range all {
		for _, m := range link.FindAllStringSubmatch(p.text, -1) {
			file, _, _ := strings.Cut(m[1]+m[2], "#")
			paths[filepath.Join(filepath.Dir(p.path), file)] = true
		}
	}
	return paths
}

func TestReadmeLeadsToEachPage(t *testing.T) {
	t.Parallel()
	fromReadme := linked(readPage(t, "README.md"))
	for _, p := range pages(t) {
		if p.path != "README.md" && !fromReadme[p.path] {
			t.Errorf("README.md has no link to %s", p.path)
		}
	}
}

// The pages that every user must read take half an hour.
func TestThePathIsShort(t *testing.T) {
	t.Parallel()
	words := 0
	for _, path := range []string{"README.md", tutorial, "docs/how-it-works.md", putItIn, ids, "docs/guarantees.md"} {
		text, err := os.ReadFile(root + path)
		if err != nil {
			t.Fatal(err)
		}
		words += len(strings.Fields(string(text)))
	}
	if words > 5500 {
		t.Errorf("the path has %d words; move what few readers need to a guide, or to the known limits", words)
	}
}

// Results are data files, and a page links to each. For the benchmark, a link to its folder will do.
func TestResultsAreLinked(t *testing.T) {
	t.Parallel()
	paths := linked(pages(t)...)
	err := fs.WalkDir(os.DirFS(root), "test/results", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || d.IsDir():
		case filepath.Ext(path) == ".md":
			t.Errorf("%s is a page; write a data file", path)
		case !paths[path] && !paths[filepath.Dir(path)]:
			t.Errorf("no page links to %s", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

var commitHash = regexp.MustCompile(`\b[0-9a-f]{7,40}\b`)

// Pages call releases by their names. Only the table of releases says which commits they are.
func TestOnlyOneTableNamesCommits(t *testing.T) {
	t.Parallel()
	for _, p := range pages(t) {
		for line := range strings.Lines(p.text) {
			if p.path == "docs/upgrading.md" && strings.HasPrefix(line, "| 0.") {
				continue
			}
			for _, word := range commitHash.FindAllString(line, -1) {
				if strings.ContainsAny(word, "0123456789") && strings.ContainsAny(word, "abcdef") {
					t.Errorf("%s names the commit %s", p.path, word)
				}
			}
		}
	}
}
