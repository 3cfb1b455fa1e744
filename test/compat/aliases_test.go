package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"slices"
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

// renamed lists the internal types that released signatures mention, and that have other names now. A program can
// have values of these types, but it can't name them.
var renamed = []struct{ pkg, name, formerPkg, formerName string }{
	{"internal/produceerr", "Meaning", "internal/meaning", "Meaning"},
	{"internal/produceerr", "SequenceAction", "internal/meaning", "Fate"},
}

// giveFormerNames gives these types their former names, until undo is called.
func giveFormerNames(m *apidiff.Module) (undo func()) {
	real := make(map[*types.TypeName]types.TypeName)
	for _, p := range m.Packages {
		for _, imported := range p.Imports() {
			for _, r := range renamed {
				obj, _ := imported.Scope().Lookup(r.name).(*types.TypeName)
				if _, done := real[obj]; done || obj == nil || imported.Path() != m.Path+"/"+r.pkg {
					continue
				}
				real[obj] = *obj
				former := types.NewPackage(m.Path+"/"+r.formerPkg, path.Base(r.formerPkg))
				*obj = *types.NewTypeName(obj.Pos(), former, r.formerName, obj.Type())
			}
		}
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
