package docs

import (
	"cmp"
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "bring the messages in docs/reference/messages.md up to date")

const messagesPage = root + "docs/reference/messages.md"

// unexplained is the heading under which -update lists new messages.
const unexplained = "\n## Not explained yet\n\n"

// explained is a message in docs/reference/messages.md: a code span, and a comment
// that names the file of the message.
var explained = regexp.MustCompile("`([^`]+)`<!-- (\\S+) -->")

// Every message that users see is explained in docs/reference/messages.md, and that
// page explains no others.
func TestMessagesAreExplained(t *testing.T) {
	text, err := os.ReadFile(messagesPage)
	if err != nil {
		t.Fatal(err)
	}
	page := string(text)
	added := messages(t)
	gone := make(map[string]string)
	for _, m := range explained.FindAllStringSubmatch(page, -1) {
		if file, ok := added[m[1]]; !ok {
			gone[m[1]] = m[2]
		} else if file != m[2] {
			t.Logf("%s: moved to %s: %s", m[2], file, m[1])
			page = strings.ReplaceAll(page, m[0], "`"+m[1]+"`<!-- "+file+" -->")
		}
	}
	for text := range added {
		if strings.Contains(page, "`"+text+"`<!-- ") {
			delete(added, text)
		}
	}
	for text, old := range reworded(added, gone) {
		file := added[text]
		t.Logf("%s: reworded:\n  before: %s\n  now:    %s", file, old, text)
		page = strings.ReplaceAll(page, "`"+old+"`<!-- "+file+" -->", "`"+text+"`<!-- "+file+" -->")
		delete(added, text)
		delete(gone, old)
	}
	for _, text := range slices.Sorted(maps.Keys(added)) {
		t.Logf("%s: new: %s", added[text], text)
		if !strings.Contains(page, unexplained) {
			page += unexplained
		}
		page += "- `" + text + "`<!-- " + added[text] + " -->\n"
	}
	for old, file := range gone {
		t.Logf("%s: gone: %s", file, old)
		page = withoutMessage(page, "`"+old+"`<!-- "+file+" -->")
	}
	switch {
	case page == string(text):
	case *update:
		if err := os.WriteFile(messagesPage, []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
	default:
		t.Error("docs/reference/messages.md and the code differ, see above; go test ./test/docs -run Messages -update corrects the page")
	}
	if strings.Contains(page, unexplained) {
		t.Error("docs/reference/messages.md has messages that are not explained yet: give each a row")
	}
}

// reworded pairs new messages with old ones of the same file. Those that share most words
// find each other first.
func reworded(added, gone map[string]string) map[string]string {
	type pair struct {
		text, old string
		shared    int
	}
	var pairs []pair
	for text, file := range added {
		for old, oldFile := range gone {
			p := pair{text: text, old: old}
			for word := range strings.FieldsSeq(old) {
				if slices.Contains(strings.Fields(text), word) {
					p.shared++
				}
			}
			if file == oldFile {
				pairs = append(pairs, p)
			}
		}
	}
	slices.SortFunc(pairs, func(a, b pair) int {
		return cmp.Or(b.shared-a.shared, cmp.Compare(a.text, b.text), cmp.Compare(a.old, b.old))
	})
	of, taken := make(map[string]string), make(map[string]bool)
	for _, p := range pairs {
		if of[p.text] == "" && !taken[p.old] {
			of[p.text], taken[p.old] = p.old, true
		}
	}
	return of
}

// withoutMessage takes a message out of the page, with its line if no other
// message is explained there.
func withoutMessage(page, message string) string {
	var kept []string
	for line := range strings.Lines(page) {
		if strings.Contains(line, message) {
			line = strings.ReplaceAll(strings.ReplaceAll(line, message+"<br>", ""), "<br>"+message, "")
			if strings.Contains(line, message) {
				continue
			}
		}
		kept = append(kept, line)
	}
	return strings.Join(kept, "")
}

// messages returns what users may have to look up, each with its file: what is
// logged as a warning or an error, why a client's connection was closed, and why
// Kafka can't be reached. Other errors end a command at once, and say themselves
// what to do.
func messages(t *testing.T) map[string]string {
	t.Helper()
	all := make(map[string]string)
	for _, folder := range []string{"cmd", "proxy", "upstream", "internal"} {
		err := filepath.WalkDir(root+folder, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			parsed, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
			if err != nil {
				return err
			}
			path = strings.TrimPrefix(path, root)
			f := file{reasons: folder == "upstream" || strings.HasPrefix(path, "internal/kafka/kafkalog/"), texts: make(map[string]string)}
			ast.Inspect(parsed, func(n ast.Node) bool {
				// The page lists a message up to its first semicolon. What follows is advice.
				if text, _, _ := strings.Cut(f.message(n), "; "); strings.Contains(text, " ") {
					all[text] = path
				}
				return true
			})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if len(all) < 50 {
		t.Fatalf("only %d messages were found", len(all))
	}
	return all
}

// file is a Go file that is read for its messages.
type file struct {
	reasons bool              // its errors say why Kafka can't be reached
	texts   map[string]string // the last text of each variable or constant
}

// message returns the message that a node makes, "" if it makes none. Errors that
// wrap others add nothing to look up.
func (f *file) message(n ast.Node) string {
	switch n := n.(type) {
	case *ast.AssignStmt:
		if name, ok := n.Lhs[0].(*ast.Ident); ok {
			f.texts[name.Name] = f.text(n.Rhs[0])
		}
	case *ast.ValueSpec:
		if len(n.Values) > 0 {
			f.texts[n.Names[0].Name] = f.text(n.Values[0])
		}
	case *ast.CallExpr:
		called, ok := n.Fun.(*ast.SelectorExpr)
		if !ok || len(n.Args) == 0 {
			return ""
		}
		switch on, _ := called.X.(*ast.Ident); {
		case called.Sel.Name == "Warn" || called.Sel.Name == "Error":
			return f.text(n.Args[0])
		case called.Sel.Name == "Log" && len(n.Args) > 1: // the level comes first
			return f.text(n.Args[1])
		case f.reasons && on != nil && on.Name == "errors" && called.Sel.Name == "New":
			return f.text(n.Args[0])
		}
	case *ast.KeyValueExpr:
		if key, ok := n.Key.(*ast.Ident); ok && (key.Name == "Reason" || key.Name == "What") {
			return f.text(n.Value)
		}
	}
	return ""
}

var verb = regexp.MustCompile(`%(\[\d\])?[-+ #0]*[\d.]*[a-zA-Z]`)

// text returns the text of an expression, with … for what is only known when the
// program runs.
func (f *file) text(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value)
		return verb.ReplaceAllString(text, "…")
	case *ast.Ident:
		return f.texts[e.Name]
	case *ast.BinaryExpr:
		if left := f.text(e.X); left != "" {
			return left + cmp.Or(f.text(e.Y), "…")
		}
	case *ast.CallExpr:
		if called, ok := e.Fun.(*ast.SelectorExpr); ok && called.Sel.Name == "Sprintf" {
			return f.text(e.Args[0])
		}
	}
	return ""
}
