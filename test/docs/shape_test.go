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

// Alerts, messages, help texts and packages of releases name these pages and headings. Each still has
// a word of its subject, or links to a page that has it. TestAlertsHaveARunbook checks the alerts' headings.
func TestReleasedAddressesLeadSomewhere(t *testing.T) {
	t.Parallel()
	for address, subject := range map[string]string{
		"caveats.md":                       "## Without ids",
		"commands.md":                      "## audit",
		"compatibility.md":                 "kafkajs",
		"compacted.md#consumers-that-stop": "STAMP_EXCEPT",
		"compatibility.md#kafka-without-idempotence":  "UPSTREAM_IDEMPOTENCE=none",
		"configuration.md":                            "UPSTREAM_GIVE_UP",
		"emulate.md":                                  "UPSTREAM_IDEMPOTENCE=none",
		"guarantees.md#exceptions":                    "## Without ids",
		"keys.md":                                     "dead-letter=",
		"keys.md#several-oncegates":                   "noeviction",
		"kubernetes.md":                               "oncegate.io/inject",
		"kubernetes.md#redirect":                      "oncegate.io/redirect-ports",
		"kubernetes.md#the-injector":                  "8444",
		"performance.md":                              "twice `MEMORY_BUDGET_BYTES`",
		"performance.md#sizing-a-sidecar":             "twice `MEMORY_BUDGET_BYTES`",
		"redirect.md":                                 "LISTEN_REDIRECTED",
		"runbook.md":                                  "OncegateUpstreamDown",
		"schemas.md#avro":                             "Schema Registry",
		"security.md":                                 "LISTEN_SASL_FILE",
		"troubleshooting.md#old-dead-letters":         "even if its original is gone",
		"troubleshooting.md#kafkas-log-has-gone-back": "FLUSHDB",
		"ids.md#get-a-skipped-message-back":           "--dismiss",
		"ids.md#switch-a-rule-off":                    "Stop the idempotent producers",
		"troubleshooting.md#after-a-disaster":         "--since",
		"reference/rules.md#repeats-that-differ":      "compare=",
		"start.md#redirect":                           "LISTEN_REDIRECTED",
	} {
		file, anchor, hasAnchor := strings.Cut(address, "#")
		p := readPage(t, "docs/"+file)
		if hasAnchor {
			p.text = p.section(anchor)
		}
		text := p.text
		for path := range linked(p) {
			if filepath.Ext(path) == ".md" && !strings.Contains(path, ":/") {
				text += readPage(t, path).text
			}
		}
		if !strings.Contains(text, subject) {
			t.Errorf("%s does not lead to %q", address, subject)
		}
	}
}

// section returns the text between the heading with this anchor and the next heading.
func (p *page) section(anchor string) string {
	for part := range strings.SplitSeq(p.text, "\n#") {
		if head := (page{text: "#" + part}); head.anchors()[anchor] {
			return part
		}
	}
	return ""
}

// The README links to each page. No page links to a pointer.
func TestReadmeLeadsToEachPage(t *testing.T) {
	t.Parallel()
	all := pages(t)
	fromReadme, fromAny := linked(readPage(t, "README.md")), linked(all...)
	for _, p := range all {
		switch {
		case p.isPointer() && fromAny[p.path]:
			t.Errorf("a page links to %s, which only points to another page", p.path)
		case !p.isPointer() && p.path != "README.md" && !fromReadme[p.path]:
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
