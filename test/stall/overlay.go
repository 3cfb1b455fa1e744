//go:build unix

package main

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/tools/go/packages"
)

const hesitatePath = "github.com/oncegate/oncegate/test/stall/hesitate"

// overlay copies the source of these packages' tests into work, with a call of hesitate.At before each statement.
// It leaves out other modules, and packages that only compute. It returns the flag for the go command,
// and the packages' folders.
func overlay(work string, patterns []string) (flag string, folders []string, err error) {
	const needs = packages.NeedFiles | packages.NeedImports | packages.NeedDeps | packages.NeedModule
	roots, err := packages.Load(&packages.Config{Mode: needs, Tests: true}, patterns...)
	if err != nil {
		return "", nil, err
	}
	for _, p := range roots {
		if len(p.Errors) > 0 {
			return "", nil, p.Errors[0]
		}
		if !slices.Contains(folders, p.Dir) {
			folders = append(folders, p.Dir)
		}
	}
	copies, statements := make(map[string]string), 0
	for p := range packages.Postorder(roots) {
		waits := slices.ContainsFunc([]string{"sync", "sync/atomic", "context", "net"}, func(name string) bool { return p.Imports[name] != nil })
		if p.Module == nil || !p.Module.Main || !waits {
			continue
		}
		for _, path := range p.GoFiles {
			if copies[path] != "" {
				continue
			}
			source, err := hesitant(path, &statements)
			if err != nil {
				return "", nil, err
			}
			copies[path] = filepath.Join(work, fmt.Sprint(len(copies), ".go"))
			if err := os.WriteFile(copies[path], source, 0o600); err != nil {
				return "", nil, err
			}
		}
	}
	list, _ := json.Marshal(map[string]any{"Replace": copies})
	path := filepath.Join(work, "overlay.json")
	return "-overlay=" + path, folders, os.WriteFile(path, list, 0o600)
}

// hesitant returns a file with the calls, which it counts. Each line keeps its number.
func hesitant(path string, count *int) ([]byte, error) {
	source, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	starts := statementsOf(file)
	if len(starts) == 0 {
		return source, nil
	}
	done := file.Name.End() - file.FileStart
	out := fmt.Appendf(nil, "%s; import hesitate_ %q", source[:done], hesitatePath)
	for _, start := range starts {
		*count++
		out, done = fmt.Appendf(out, "%shesitate_.At(%d); ", source[done:start], *count), start
	}
	return append(out, source[done:]...), nil
}

// statementsOf returns the offsets of a file's statements, in order.
func statementsOf(file *ast.File) (starts []token.Pos) {
	for node := range ast.Preorder(file) {
		var list []ast.Stmt
		switch n := node.(type) {
		case *ast.BlockStmt:
			list = n.List
		case *ast.CaseClause:
			list = n.Body
		case *ast.CommClause:
			list = n.Body
		}
		for _, statement := range list {
			switch statement.(type) {
			case *ast.CaseClause, *ast.CommClause:
			default:
				starts = append(starts, statement.Pos()-file.FileStart)
			}
		}
	}
	slices.Sort(starts)
	return starts
}
