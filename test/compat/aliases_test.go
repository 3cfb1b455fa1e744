package compat

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
)

// changesOf compares the Go names of two trees.
//
// A type may move to another package and leave an alias. Programs go on compiling then. But apidiff
// reports the move and looks no further. So while it compares, each such type has its old name again.
// Then it checks the type's fields and methods, and all signatures that name it.
func changesOf(old, later *apidiff.Module) []apidiff.Change {
	defer giveFormerNames(old)()
	defer giveFormerNames(later)()
	moved := make(map[*types.TypeName]bool)
	for _, p := range later.Packages {
		i := slices.IndexFunc(old.Packages, func(o *types.Package) bool { return o.Path() == p.Path() })
		if i < 0 {
			continue
		}
		for _, name := range p.Scope().Names() {
			was, _ := old.Packages[i].Scope().Lookup(name).(*types.TypeName)
			is, _ := p.Scope().Lookup(name).(*types.TypeName)
			if was == nil || is == nil || was.IsAlias() || !is.IsAlias() || !is.Exported() {
				continue
			}
			target, ok := types.Unalias(is.Type()).(*types.Named)
			if !ok || moved[target.Obj()] || declares(old, target.Obj()) {
				continue
			}
			obj, real := target.Obj(), *target.Obj()
			moved[obj] = true
			*obj = *types.NewTypeName(obj.Pos(), p, name, target)
			defer func() { *obj = real }()
		}
	}
	return apidiff.ModuleChanges(old, later).Changes
}

// Released signatures mention internal types. A program can have values of these types, but it can't name them. So they
// may move to another folder, and these have got other names.
var renamed = map[string]string{"produceerr.Meaning": "meaning.Meaning", "produceerr.SequenceAction": "meaning.Fate"}

// These packages have moved to another internal folder. The value is the path above their former one.
var formerlyBelow = map[string]string{"pidpool": "/proxy"}

// giveFormerNames gives each internal type a name that is the same in all releases, until undo is called.
func giveFormerNames(m *apidiff.Module) (undo func()) {
	real := make(map[*types.TypeName]types.TypeName)
	seen := make(map[*types.Package]bool)
	var visit func(p *types.Package)
	visit = func(p *types.Package) {
		if seen[p] || !strings.HasPrefix(p.Path(), m.Path+"/") {
			return
		}
		seen[p] = true
		for _, imported := range p.Imports() {
			visit(imported)
		}
		above, _, isInternal := strings.Cut(p.Path(), "/internal/")
		if former, hasMoved := formerlyBelow[p.Name()]; hasMoved {
			above = m.Path + former
		}
		for _, name := range p.Scope().Names() {
			if obj, ok := p.Scope().Lookup(name).(*types.TypeName); ok && isInternal {
				pkg, former, _ := strings.Cut(cmp.Or(renamed[p.Name()+"."+name], p.Name()+"."+name), ".")
				real[obj] = *obj
				*obj = *types.NewTypeName(obj.Pos(), types.NewPackage(above+"/internal/"+pkg, pkg), former, obj.Type())
			}
		}
	}
	for _, p := range m.Packages {
		visit(p)
	}
	return func() {
		for obj, was := range real {
			*obj = was
		}
	}
}

// declares reports whether a module has something with the path and name of obj.
func declares(m *apidiff.Module, obj *types.TypeName) bool {
	return obj.Pkg() == nil || slices.ContainsFunc(m.Packages, func(p *types.Package) bool {
		return p.Path() == obj.Pkg().Path() && p.Scope().Lookup(obj.Name()) != nil
	})
}

// only imports one package, under any path.
type only struct{ *types.Package }

func (o only) Import(string) (*types.Package, error) { return o.Package, nil }

// A move behind an alias is no change. What changes with the move is reported.
func TestTypesBehindAliases(t *testing.T) {
	t.Parallel()
	check := func(path, source string, imported *types.Package) *types.Package {
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, "", source, 0)
		must(t, err)
		p, err := (&types.Config{Importer: only{imported}}).Check(path, files, []*ast.File{file}, nil)
		must(t, err)
		return p
	}
	of := func(p *types.Package) *apidiff.Module {
		return &apidiff.Module{Path: "m", Packages: []*types.Package{p}}
	}
	const rest = "; func New() *T { return nil }"
	old := check("m/p", "package p; type T struct{ A int }; func (T) M() {}"+rest, nil)
	for _, c := range []struct{ name, moved, want string }{
		{"the same", "type V struct{ A int }; func (V) M() {}", ""},
		{"a field", "type V struct{ A bool }; func (V) M() {}", "T.A: changed from int to bool"},
		{"a method", "type V struct{ A int }", "T.M: removed"},
		{"comparing", "type V struct{ A int; b []int }; func (V) M() {}", "T: old is comparable, new is not"},
	} {
		later := check("m/p", `package p; import "m/q"; type T = q.V`+rest, check("m/q", "package q; "+c.moved, nil))
		var got, want []string
		for _, change := range changesOf(of(old), of(later)) {
			if !change.Compatible {
				got = append(got, change.Message)
			}
		}
		if c.want != "" {
			want = []string{"./p." + c.want}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: reported %q, want %q", c.name, got, want)
		}
	}
}
