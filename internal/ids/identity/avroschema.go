package identity

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/avro"
)

// avroType is what the walker needs of a schema. It may contain itself.
type avroType struct {
	kind     avroKind
	name     string // without its namespace; the kind's word if the type has none
	fields   []avroField
	item     *avroType // of an array or a map
	branches []*avroType
	alike    []bool // for each branch: another one has values that look the same in an id
	symbols  []string
	size     int // of a fixed
	decimal  bool
	scale    int64
	unit     byte // of a time that is finer than milliseconds

	rival *avroType // only in a top-level schema: the same schema with other versions of its types; see withRival
}

type avroField struct {
	name     string
	aliases  []string // sorted; without the names of other fields
	optional bool     // its default is null
	of       *avroType
}

// isCalled reports whether the field has this name or alias.
func (f *avroField) isCalled(name string) bool {
	if f.name == name || f.aliases == nil {
		return f.name == name
	}
	_, found := slices.BinarySearch(f.aliases, name)
	return found
}

type avroKind uint8

const (
	avroNull avroKind = iota
	avroBoolean
	avroInt
	avroLong
	avroFloat
	avroDouble
	avroString
	avroBytes
	avroFixed
	avroEnum
	avroRecord
	avroMap
	avroArray
	avroUnion
)

var avroWords = [...]string{"null", "boolean", "int", "long", "float", "double", "string", "bytes", "fixed", "enum", "record", "map", "array", "union"}

// plainTypes are the primitive types without a logical type. All schemas share them.
var plainTypes = func() (all [avroBytes + 1]avroType) {
	for kind := range all {
		all[kind] = avroType{kind: avroKind(kind), name: avroWords[kind]}
	}
	return all
}()

// family is equal for kinds whose values may look the same in an id.
func (k avroKind) family() avroKind {
	switch {
	case avroInt <= k && k <= avroDouble:
		return avroLong
	case avroString <= k && k <= avroEnum:
		return avroString
	case k == avroMap:
		return avroRecord
	}
	return k
}

// avroCompiler reads a schema, after those that it refers to.
type avroCompiler struct {
	cache avro.SchemaCache
	named map[string]*avroType
}

func (c *avroCompiler) add(text string) (*avroType, error) {
	var tree any
	if err := json.Unmarshal([]byte(text), &tree); err != nil {
		return nil, err
	}
	lenient, _ := json.Marshal(forWriter(tree)) // it was JSON
	// Registries hold schemas with names that the specification forbids, such as my-service.Order.
	schema, err := c.cache.Parse(string(lenient), avro.WithLaxNames(func(string) error { return nil }))
	if err != nil {
		return nil, err
	}
	if c.named == nil {
		c.named = make(map[string]*avroType)
	}
	return c.compile(schema.Root(), "")
}

var writerProperties = []string{"type", "name", "namespace", "fields", "symbols", "items", "values", "size"}

// forWriter strips a schema down to what says how a value is written. The library refuses a wrong
// default, alias or order, but registries don't. What an id needs from the stripped parts goes into
// the property "hints", which the library ignores.
func forWriter(tree any) any {
	switch tree := tree.(type) {
	case []any:
		for i := range tree {
			tree[i] = forWriter(tree[i])
		}
	case map[string]any:
		hints := make(map[string]any)
		for name, inner := range tree {
			switch {
			case inner == nil:
				if name == "default" {
					hints["optional"] = true
				}
			case slices.Contains(writerProperties, name):
				tree[name] = forWriter(inner)
				continue
			case name == "aliases", name == "logicalType", name == "scale":
				hints[name] = inner
			}
			delete(tree, name)
		}
		if len(hints) > 0 {
			tree["hints"] = hints
		}
	}
	return tree
}

// hint returns what forWriter has kept, or zero.
func hint[T any](props map[string]any, name string) T {
	hints, _ := props["hints"].(map[string]any)
	value, _ := hints[name].(T)
	return value
}

func (c *avroCompiler) compile(n *avro.SchemaNode, namespace string) (t *avroType, err error) {
	if n == nil {
		return nil, errors.New("a type is missing")
	}
	kind := slices.Index(avroWords[:], n.Type)
	if n.Type == "error" && n.Name != "" {
		kind = int(avroRecord)
	}
	if 0 <= kind && kind < len(plainTypes) && n.Props["hints"] == nil {
		return &plainTypes[kind], nil
	}
	t = &avroType{kind: avroKind(kind), name: n.Type, symbols: n.Symbols, size: n.Size}
	isNamed := avroFixed <= t.kind && t.kind <= avroRecord
	if kind < 0 || isNamed && n.Name == "" || t.kind == avroUnion && n.Branches == nil ||
		t.kind == avroArray && n.Items == nil || t.kind == avroMap && n.Values == nil {
		return c.find(n.Type, namespace)
	}
	if isNamed {
		namespace, t.name = n.Namespace, n.Name
		if dot := strings.LastIndexByte(n.Name, '.'); dot >= 0 {
			namespace, t.name = n.Name[:dot], n.Name[dot+1:]
		}
		c.named[namespace+"."+t.name] = t
	}
	switch logical := hint[string](n.Props, "logicalType"); t.kind {
	case avroLong:
		if _, unit, _ := strings.Cut(strings.TrimPrefix(logical, "local-"), "-"); unit == "micros" || unit == "nanos" {
			t.unit = unit[0]
		}
	case avroBytes, avroFixed:
		t.decimal = logical == "decimal"
		t.scale = hint[int64](n.Props, "scale")
	case avroArray:
		t.item, err = c.compile(n.Items, namespace)
	case avroMap:
		t.item, err = c.compile(n.Values, namespace)
	case avroUnion:
		err = c.union(t, n, namespace)
	case avroRecord:
		err = c.record(t, n, namespace)
	}
	return t, err
}

func (c *avroCompiler) find(name, namespace string) (*avroType, error) {
	candidates := []string{namespace + "." + name, "." + name}
	if strings.Contains(name, ".") {
		candidates = []string{name}
	}
	for _, full := range candidates {
		if t := c.named[full]; t != nil {
			return t, nil
		}
	}
	return nil, fmt.Errorf("the type %q is not defined", name)
}

// defines reports whether a type with this full name was read.
func (c *avroCompiler) defines(name string) bool {
	_, err := c.find(name, "")
	return err == nil
}

func (c *avroCompiler) union(t *avroType, n *avro.SchemaNode, namespace string) error {
	var families [len(avroWords)]int
	for i := range n.Branches {
		branch, err := c.compile(&n.Branches[i], namespace)
		if err != nil {
			return err
		}
		t.branches = append(t.branches, branch)
		families[branch.kind.family()]++
	}
	for _, branch := range t.branches {
		t.alike = append(t.alike, families[branch.kind.family()] > 1)
	}
	return nil
}

func (c *avroCompiler) record(t *avroType, n *avro.SchemaNode, namespace string) error {
	taken := make(map[string]bool, len(n.Fields))
	for i := range n.Fields {
		taken[n.Fields[i].Name] = true
	}
	for i := range n.Fields {
		f := &n.Fields[i]
		inner, err := c.compile(&f.Type, namespace)
		if err != nil {
			return err
		}
		var aliases []string
		for _, alias := range hint[[]any](f.Props, "aliases") {
			if name, ok := alias.(string); ok && !taken[name] {
				aliases = append(aliases, name)
			}
		}
		slices.Sort(aliases)
		t.fields = append(t.fields, avroField{f.Name, aliases, hint[bool](f.Props, "optional"), inner})
	}
	return nil
}
