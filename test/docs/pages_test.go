package docs

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// root is the folder of the module.
const root = "../../"

// page is a Markdown file.
type page struct {
	path   string // from root
	text   string // without code blocks
	blocks []block
}

// block is a fenced code block.
type block struct {
	name     string // page and line
	language string
	text     string
	note     string // the line before the block
}

// languages are what a block can hold. Commands are run: sh has nothing else, and
// console has them behind "$ ", with what they print. A block that does not say what it
// holds has commands too.
var languages = []string{"sh", "console", "text", "ini", "yaml", "go", "java", "python", "javascript"}

// pages returns all pages of the manual.
func pages(t *testing.T) (all []page) {
	t.Helper()
	paths := []string{"README.md", "CONTRIBUTING.md", "CHANGELOG.md", "SECURITY.md"}
	for _, pattern := range []string{"docs/*.md", "docs/*/*.md", "examples/*/README.md", "charts/*/README.md"} {
		found, err := filepath.Glob(root + pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("no page is like %s: %v", pattern, err)
		}
		for _, path := range found {
			paths = append(paths, strings.TrimPrefix(path, root))
		}
	}
	for _, path := range paths {
		all = append(all, readPage(t, path))
	}
	return all
}

var fence = regexp.MustCompile("^( *)```(\\w*)")

func readPage(t *testing.T, path string) page {
	t.Helper()
	text, err := os.ReadFile(root + path)
	if err != nil {
		t.Fatal(err)
	}
	p := page{path: path}
	var open *block
	var indent, previous string
	n := 0
	for line := range strings.Lines(string(text)) {
		n++
		switch m := fence.FindStringSubmatch(line); {
		case m != nil && open == nil:
			open, indent = &block{name: fmt.Sprintf("%s:%d", path, n), language: m[2], note: previous}, m[1]
		case m != nil:
			if open.language == "" {
				open.language = "sh"
				if strings.HasPrefix(open.text, "$ ") {
					open.language = "console"
				}
			}
			p.blocks = append(p.blocks, *open)
			open = nil
		case open != nil:
			open.text += strings.TrimPrefix(line, indent)
		default:
			p.text += line
		}
		previous = strings.TrimSpace(line)
	}
	if open != nil {
		t.Fatalf("%s: the code block does not end", open.name)
	}
	return p
}

// blocks returns the code blocks of all pages in some languages.
func blocks(t *testing.T, in ...string) (all []block) {
	t.Helper()
	for _, p := range pages(t) {
		for _, b := range p.blocks {
			if slices.Contains(in, b.language) {
				all = append(all, b)
			}
		}
	}
	if len(all) == 0 {
		t.Fatalf("no page has %v", in)
	}
	return all
}

func TestBlocksSayWhatTheyHold(t *testing.T) {
	for _, p := range pages(t) {
		for _, b := range p.blocks {
			if !slices.Contains(languages, b.language) {
				t.Errorf("%s: the code block needs one of %v behind its ```", b.name, languages)
			}
		}
	}
}

var (
	link    = regexp.MustCompile(`\]\(([^)\s]+)\)|(?:src|srcset)="([^"]+)"`)
	heading = regexp.MustCompile(`(?m)^#+ (.+)$`)
	noWord  = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
)

// keptAnchor keeps the address of a heading that is gone.
var keptAnchor = regexp.MustCompile(`<a id="([\w-]+)"></a>`)

// anchors returns what links to a page may name. GitHub makes most from headings.
func (p *page) anchors() map[string]bool {
	all := make(map[string]bool)
	for _, a := range keptAnchor.FindAllStringSubmatch(p.text, -1) {
		all[a[1]] = true
	}
	for _, h := range heading.FindAllStringSubmatch(p.text, -1) {
		all[strings.ReplaceAll(noWord.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-")] = true
	}
	return all
}

func TestLinksLeadSomewhere(t *testing.T) {
	links := 0
	for _, p := range pages(t) {
		for _, m := range link.FindAllStringSubmatch(p.text, -1) {
			target := m[1] + m[2]
			if strings.Contains(target, "://") {
				continue
			}
			links++
			file, anchor, _ := strings.Cut(target, "#")
			path := p.path
			if file != "" {
				path = filepath.Join(filepath.Dir(p.path), file)
			}
			if _, err := os.Stat(root + path); err != nil {
				t.Errorf("%s: %s leads nowhere", p.path, target)
				continue
			}
			if to := p; anchor != "" {
				if to = readPage(t, path); !to.anchors()[anchor] {
					t.Errorf("%s: %s leads to no heading", p.path, target)
				}
			}
		}
	}
	if links < 100 {
		t.Errorf("only %d links were found", links)
	}
}

var mention = regexp.MustCompile(`\b(docs|examples)/[\w/-]+\.md\b`)

// Code, chart and scripts mention only pages that are there.
func TestMentionedPagesExist(t *testing.T) {
	mentions := 0
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if name := d.Name(); path != root && (name == ".git" || name == ".cache" || name == "bin" || name == "node_modules") {
				return fs.SkipDir
			}
			return nil
		}
		switch filepath.Ext(path) {
		case ".go", ".yaml", ".tpl", ".txt", ".json", ".sh", ".html", ".mk", "":
		default:
			return nil
		}
		text, err := os.ReadFile(path)
		for _, m := range mention.FindAllString(string(text), -1) {
			mentions++
			if _, err := os.Stat(root + m); err != nil {
				t.Errorf("%s mentions %s, which does not exist", strings.TrimPrefix(path, root), m)
			}
		}
		return err
	})
	if err != nil || mentions < 10 {
		t.Fatalf("%d mentions, %v", mentions, err)
	}
}

var alert = regexp.MustCompile(`(?m)^ *- alert: (\w+)$`)

// The runbook has a section for each alert, to which the chart's runbook_url leads.
func TestAlertsHaveARunbook(t *testing.T) {
	rules, err := os.ReadFile(root + "charts/oncegate/files/rules.yaml")
	if err != nil {
		t.Fatal(err)
	}
	runbook := readPage(t, "docs/runbook.md")
	anchors := runbook.anchors()
	alerts := alert.FindAllStringSubmatch(string(rules), -1)
	for _, a := range alerts {
		if !anchors[strings.ToLower(a[1])] {
			t.Errorf("docs/runbook.md has no section %s", a[1])
		}
	}
	if want := len(alerts) + 1; len(anchors) != want || want == 1 {
		t.Errorf("docs/runbook.md has %d headings; with its title and the alerts of the chart it would have %d", len(anchors), want)
	}
}
