package telemetry

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const repository = "../../../../"

// Each warning and error that the product logs is a notice, or is listed with the reason why it is none.
func TestEachWarningReachesThePage(t *testing.T) {
	t.Parallel()
	all := warningsInSource(t)
	if len(all) < 50 {
		t.Fatalf("only %d warnings were found", len(all))
	}
	for _, w := range all {
		if logKindOf(w.begins) == &unknownWarning && !isLeftToLog(w.begins) {
			t.Errorf("%s: the page does not know the warning %q: give it a row in log_kinds.go", w.at, w.begins)
		}
	}
	var listed []string
	for i := range logKinds {
		k := &logKinds[i]
		listed = append(listed, k.begins)
		if first := logKindOf(k.begins); first != k || isLeftToLog(k.begins) {
			t.Errorf("%q is hidden by another row", k.begins)
		}
		isAdvised := func(w loggedInSource) bool {
			return strings.HasPrefix(w.begins, k.begins) && strings.Contains(w.begins, "; ")
		}
		if k.remedy == "" && !slices.ContainsFunc(all, isAdvised) {
			t.Errorf("%q has no remedy, neither in its row nor after a semicolon", k.begins)
		}
	}
	for _, k := range leftToLog {
		listed = append(listed, k.begins)
		if k.why == "" {
			t.Errorf("%q is left to the log without a reason", k.begins)
		}
	}
	for _, begins := range listed {
		// A row may go on where the source has a variable.
		fits := func(w loggedInSource) bool {
			return strings.HasPrefix(w.begins, begins) || w.begins != "" && strings.HasPrefix(begins, w.begins)
		}
		if !slices.ContainsFunc(all, fits) {
			t.Errorf("no warning begins with %q: correct log_kinds.go", begins)
		}
	}
}

// loggedInSource is a call that logs a warning or an error.
type loggedInSource struct {
	at     token.Position
	begins string // the part of its message that is constant
}

// warningsInSource returns the product's warnings, except those that have noticed.Field.
func warningsInSource(t *testing.T) (all []loggedInSource) {
	for _, top := range []string{"cmd", "dedup", "internal", "proxy", "upstream"} {
		err := filepath.WalkDir(repository+top, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.IsDir() {
				return err
			}
			if d.Name() == "test" || d.Name() == "testdata" {
				return fs.SkipDir
			}
			all = append(all, warningsInPackage(t, path)...)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

func warningsInPackage(t *testing.T, folder string) (all []loggedInSource) {
	paths, _ := filepath.Glob(filepath.Join(folder, "*.go"))
	set, texts := token.NewFileSet(), make(map[string]string)
	var files []*ast.File
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(set, path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
		for n := range ast.Preorder(f) { // another file may use a constant
			if spec, ok := n.(*ast.ValueSpec); ok && len(spec.Values) > 0 {
				texts[spec.Names[0].Name] = beginningOf(spec.Values[0], texts)
			}
		}
	}
	for _, f := range files {
		for n := range ast.Preorder(f) {
			switch n := n.(type) {
			case *ast.AssignStmt:
				texts[types.ExprString(n.Lhs[0])] = beginningOf(n.Rhs[0], texts)
			case *ast.CallExpr:
				if message := messageOf(n); message != nil {
					all = append(all, loggedInSource{set.Position(n.Pos()), beginningOf(message, texts)})
				}
			}
		}
	}
	return all
}

// messageOf returns the message of a call that logs a warning without noticed.Field, or nil.
func messageOf(call *ast.CallExpr) ast.Expr {
	called, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || len(call.Args) == 0 || slices.Contains([]string{"zap", "http"}, types.ExprString(called.X)) {
		return nil
	}
	if strings.Contains(types.ExprString(call.Args[len(call.Args)-1]), "noticed.Field") {
		return nil
	}
	switch name := called.Sel.Name; {
	case name == "Warn" || name == "Error":
		return call.Args[0]
	case name == "Log" && len(call.Args) > 1 && strings.Contains(strings.ToLower(types.ExprString(call.Args[0])), "level"):
		return call.Args[1]
	}
	return nil
}

// beginningOf returns the constant text with which an expression begins.
func beginningOf(e ast.Expr, texts map[string]string) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value)
		return text
	case *ast.Ident:
		return texts[e.Name]
	case *ast.BinaryExpr:
		return beginningOf(e.X, texts)
	case *ast.CallExpr:
		if types.ExprString(e.Fun) == "fmt.Sprintf" {
			text, _, _ := strings.Cut(beginningOf(e.Args[0], texts), "%")
			return text
		}
	}
	return ""
}
