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

// breaksOf returns the changes of Go names that break programs.
func breaksOf(old, later *apidiff.Module) (messages []string) {
	for _, c := range changesOf(old, later, true) {
		if !c.Compatible {
			messages = append(messages, c.Message)
		}
	}
	return messages
}

// additionsOf returns the other changes. An internal type may get new fields and methods, even if a release has
// an alias for it.
func additionsOf(old, later *apidiff.Module) (messages []string) {
	for _, c := range changesOf(old, later, false) {
		if c.Compatible {
			messages = append(messages, c.Message)
		}
	}
	return messages
}

// changesOf compares the Go names of two trees.
//
// A type may move to another package and leave an alias. Programs go on compiling then. But apidiff
// does not look into the types of other packages. So while it compares, each such type has its alias's name.
// Then it checks the type's fields and methods, and all signatures that name it. behindOldAliases says
// whether that also holds for names that are aliases in the old tree already.
func changesOf(old, later *apidiff.Module, behindOldAliases bool) []apidiff.Change {
	defer giveFormerNames(old)()
	defer giveFormerNames(later)()
	real := make(map[*types.TypeName]types.TypeName)
	defer restore(real)
	// hidden returns the type that an alias names, if no package of the old tree has it, and it has no alias's name yet.
	hidden := func(alias *types.TypeName) *types.Named {
		target, ok := types.Unalias(alias.Type()).(*types.Named)
		if !ok || !alias.IsAlias() || declares(old, target.Obj()) {
			return nil
		}
		if _, isRenamed := real[target.Obj()]; isRenamed {
			return nil
		}
		return target
	}
	rename := func(target *types.Named, alias *types.TypeName) {
		obj := target.Obj()
		real[obj] = *obj
		*obj = *types.NewTypeName(obj.Pos(), alias.Pkg(), alias.Name(), obj.Type())
	}
	for _, p := range later.Packages {
		i := slices.IndexFunc(old.Packages, func(o *types.Package) bool { return o.Path() == p.Path() })
		if i < 0 {
			continue
		}
		for _, name := range p.Scope().Names() {
			was, _ := old.Packages[i].Scope().Lookup(name).(*types.TypeName)
			is, _ := p.Scope().Lookup(name).(*types.TypeName)
			if was == nil || is == nil || !is.Exported() {
				continue
			}
			before, after := hidden(was), hidden(is)
			if was.IsAlias() && (!behindOldAliases || before == nil) {
				continue
			}
			if before != nil {
				rename(before, was)
			}
			if after != nil {
				rename(after, is)
			}
		}
	}
	return apidiff.ModuleChanges(old, later).Changes
}

// restore gives types their real names back.
func restore(real map[*types.TypeName]types.TypeName) {
	for obj, was := range real {
		*obj = was
	}
}

// Released signatures mention internal types. A program can have values of these types, but it can't name them. So they
// may move to another folder, and these have got other names.
var renamed = map[string]string{
	"produceerr.Meaning":        "meaning.Meaning",
	"produceerr.SequenceAction": "meaning.Fate",
	"redisstore.Store":          "keystore.Store",
}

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
	return func() { restore(real) }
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

// A move behind an alias is no change. What changes behind it is reported, with the move or in a later release.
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
	behindAlias := func(source string) *types.Package {
		return check("m/p", `package p; import "m/internal/q"; type T = q.V`+rest, check("m/internal/q", "package q; "+source, nil))
	}
	for release, old := range map[string]*types.Package{
		"a type":   check("m/p", "package p; type T struct{ A int }; func (T) M() {}"+rest, nil),
		"an alias": behindAlias("type V struct{ A int }; func (V) M() {}"),
	} {
		for _, c := range []struct{ name, moved, want string }{
			{"the same", "type V struct{ A int }; func (V) M() {}", ""},
			{"more", "type V struct{ A, B int }; func (V) M() {}; func (V) N() {}", ""},
			{"a field", "type V struct{ A bool }; func (V) M() {}", "T.A: changed from int to bool"},
			{"a method", "type V struct{ A int }", "T.M: removed"},
			{"a signature", "type V struct{ A int }; func (V) M(int) {}", "T.M: changed from func() to func(int)"},
			{"comparing", "type V struct{ A int; b []int }; func (V) M() {}", "T: old is comparable, new is not"},
		} {
			var want []string
			if c.want != "" {
				want = []string{"/p." + c.want}
			}
			// The message for a method begins with the package that declares it.
			if got := breaksOf(of(old), of(behindAlias(c.moved))); !slices.EqualFunc(got, want, strings.HasSuffix) {
				t.Errorf("%s in the release, %s: reported %q, want %q", release, c.name, got, want)
			}
		}
	}
}
