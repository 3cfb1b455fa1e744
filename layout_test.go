// Package oncegate_test checks the layout of the module.
package oncegate_test

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/oncegate/oncegate/"

// allowed says which of our packages a folder may import: imports point down
// only.
var allowed = map[string][]string{
	"dedup":                           {},
	"dedup/stamp":                     {},
	"dedup/keys":                      {},
	"dedup/emulate":                   {},
	"proxy/frame":                     {"internal/frame"},
	"internal/frame":                  {},
	"proxy/budget":                    {},
	"proxy/topics":                    {"internal/wire", "proxy/outcome"},
	"proxy/windows":                   {"dedup"},
	"proxy/writers":                   {"dedup", "proxy/topics"},
	"proxy/lanes":                     {"dedup", "dedup/stamp", "proxy/topics"},
	"proxy/stats":                     {},
	"proxy/keyed":                     {"dedup/keys", "upstream", "proxy/outcome", "proxy/topics", "internal/wire", "internal/records", "internal/journal", "internal/keystore", "internal/match"},
	"internal/ports":                  {},
	"internal/peer":                   {},
	"cmd/oncegate/internal/redirect":  {},
	"internal/wire":                   {},
	"internal/config":                 {"internal/wire", "internal/match"},
	"internal/audit":                  {"internal/wire", "internal/match"},
	"internal/faults":                 {"internal/wire", "internal/peer"},
	"upstream":                        {"dedup/emulate", "internal/wire", "internal/records", "internal/certs"},
	"internal/certs":                  {},
	"cmd/oncegate/internal/check":     {"internal/ports", "internal/wire", "upstream"},
	"internal/credentials":            {"internal/certs"},
	"dedup/cold":                      {"dedup"},
	"proxy":                           {"dedup", "dedup/cold", "dedup/stamp", "dedup/keys", "upstream", "proxy/frame", "internal/frame", "proxy/outcome", "proxy/keyed", "proxy/stats", "proxy/lanes", "proxy/writers", "proxy/windows", "proxy/topics", "proxy/budget", "internal/wire", "internal/records", "internal/journal", "internal/credentials", "internal/peer", "internal/ports"},
	"internal/journal":                {"dedup/stamp", "dedup/keys", "internal/frame", "internal/wire"},
	"proxy/outcome":                   {"dedup/stamp", "upstream", "internal/frame", "internal/wire", "internal/records", "internal/journal"},
	"internal/records":                {"dedup/stamp", "dedup/keys", "internal/wire", "internal/match"},
	"internal/match":                  {},
	"cmd/oncegate/internal/limit":     {},
	"internal/keystore":               {"dedup/keys", "internal/certs"},
	"cmd/oncegate/internal/telemetry": {"proxy", "proxy/keyed", "proxy/stats", "upstream", "dedup", "dedup/cold", "cmd/oncegate/internal/limit"},
	"cmd/oncegate/internal/inject":    {"internal/config", "cmd/oncegate/internal/limit"},
}

// sharedCores may be imported from everywhere.
var sharedCores = []string{"internal/meaning", "internal/numbering"}

// files returns the parsed Go files of a folder that are not tests.
func files(t *testing.T, folder string) map[string]*ast.File {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(folder, "*.go"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no Go files in %s (%v)", folder, err)
	}
	parsed := make(map[string]*ast.File)
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		parsed[path] = f
	}
	return parsed
}

func TestImportsPointDown(t *testing.T) {
	for folder, may := range allowed {
		for path, f := range files(t, folder) {
			for _, i := range f.Imports {
				name, _ := strconv.Unquote(i.Path.Value)
				ours, ok := strings.CutPrefix(name, module)
				if ok && !contains(may, ours) && !isOwnInternal(folder, ours) && !contains(sharedCores, ours) {
					t.Errorf("%s imports %s", path, ours)
				}
			}
		}
	}
}

// The packages in internal serve all others. Of our packages, they import only each other and the
// cores. That holds for their tests too, which may also use the harnesses.
func TestInternalImportsNothingAbove(t *testing.T) {
	err := filepath.WalkDir("internal", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") {
			return err
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		for _, i := range f.Imports {
			name, _ := strconv.Unquote(i.Path.Value)
			ours, ok := strings.CutPrefix(name, module)
			top, _, _ := strings.Cut(ours, "/")
			isHarness := top == "test" && strings.HasSuffix(path, "_test.go")
			if ok && top != "internal" && top != "dedup" && !isHarness {
				t.Errorf("%s imports %s", path, ours)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// isOwnInternal reports whether a package lies in the folder internal of the importer's top folder.
func isOwnInternal(folder, imported string) bool {
	top, _, _ := strings.Cut(folder, "/")
	return strings.HasPrefix(imported, top+"/internal/")
}

func contains(all []string, one string) bool {
	for _, s := range all {
		if s == one {
			return true
		}
	}
	return false
}

// The cores are pure: no I/O, no goroutines, no channels, no locks and no clock.
func TestCoresArePure(t *testing.T) {
	for _, folder := range append([]string{"dedup", "dedup/stamp", "dedup/keys", "dedup/emulate"}, sharedCores...) {
		checkPure(t, folder)
	}
}

func checkPure(t *testing.T, folder string) {
	for path, f := range files(t, folder) {
		for _, i := range f.Imports {
			if i.Path.Value != `"slices"` && i.Path.Value != `"cmp"` && i.Path.Value != strconv.Quote(module+"internal/meaning") {
				t.Errorf("%s imports %s; a core needs nothing but slices, cmp and meaning", path, i.Path.Value)
			}
		}
		ast.Inspect(f, func(n ast.Node) bool {
			switch n.(type) {
			case *ast.GoStmt:
				t.Errorf("%s starts a goroutine", path)
			case *ast.ChanType, *ast.SendStmt, *ast.SelectStmt:
				t.Errorf("%s uses a channel", path)
			}
			return true
		})
	}
}

// Files stay small enough to read at one go.
func TestFilesAreSmall(t *testing.T) {
	const limit = 450
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && strings.HasPrefix(d.Name(), ".") && path != "." {
			return fs.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		text, err := os.ReadFile(path)
		if lines := bytes.Count(text, []byte("\n")); lines > limit {
			t.Errorf("%s has %d lines, more than %d", path, lines, limit)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
