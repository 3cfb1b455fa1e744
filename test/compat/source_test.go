package compat

import (
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// This file has the facts that are read from a tree's files.

// tagsIn returns the tags of all struct fields in a folder, except those in tests.
func tagsIn(t *testing.T, of tree, folder string) (tags []reflect.StructTag) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(of.dir, folder, "*.go"))
	must(t, err)
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		must(t, err)
		for n := range ast.Preorder(file) {
			if f, ok := n.(*ast.Field); ok && f.Tag != nil {
				tag, _ := strconv.Unquote(f.Tag.Value)
				tags = append(tags, reflect.StructTag(tag))
			}
		}
	}
	return tags
}

// jsonTags finds the fields of JSON output, also those that show only in rare cases.
func jsonTags(t *testing.T, of tree, f facts) {
	for _, name := range []string{"audit", "check", "demo", "telemetry"} {
		seen := make(map[string]int)
		tags := append(tagsIn(t, of, "internal/"+name), tagsIn(t, of, "cmd/oncegate/internal/"+name)...)
		if name == "audit" {
			tags = slices.Concat(tags, tagsIn(t, of, "internal/audit/scan"), tagsIn(t, of, "internal/audit/referee"))
		}
		for _, tag := range tags {
			if field, _, _ := strings.Cut(tag.Get("json"), ","); field != "" && field != "-" {
				seen[field]++
				f.add("JSON field: %s, use %d in the package %s", field, seen[field], name)
			}
		}
	}
}

func alerts(t *testing.T, of tree, f facts) {
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert  string
				Labels map[string]string
			}
		}
	}
	must(t, yaml.Unmarshal(read(t, of.dir, "charts/oncegate/files/rules.yaml"), &file))
	for _, g := range file.Groups {
		for _, r := range g.Rules {
			f.add("alert: %s", r.Alert)
			for name, value := range r.Labels {
				f.add("alert: %s has %s=%s", r.Alert, name, value)
			}
		}
	}
}

func chartValues(t *testing.T, of tree, f facts) {
	var values map[string]any
	must(t, yaml.Unmarshal(read(t, of.dir, "charts/oncegate/values.yaml"), &values))
	leaves("", values, func(path string, v any) { f.add("chart value: %s has the default %v", path[1:], v) })
	all := schemasOf(t, of)
	for path, s := range all {
		s.tell(path, f)
	}
	// Limits and patterns may grow. So each is tried with what the releases take.
	for _, revision := range releases {
		for path, was := range schemasOf(t, released(t, revision)) {
			if s := all[path]; s != nil {
				s.try(path, was, f)
			}
		}
	}
}

// schemasOf returns the schema of each value of the chart, by its path.
func schemasOf(t *testing.T, of tree) map[string]*schema {
	all := make(map[string]*schema)
	var walk func(path string, s *schema)
	walk = func(path string, s *schema) {
		if path != "" {
			all[path[1:]] = s
		}
		for name, p := range s.Properties {
			walk(path+"."+name, p)
		}
		if s.Items != nil {
			walk(path+"[]", s.Items)
		}
	}
	var top schema
	must(t, json.Unmarshal(read(t, of.dir, "charts/oncegate/values.schema.json"), &top))
	walk("", &top)
	return all
}

// schema is the part of a JSON schema that says which values are accepted.
type schema struct {
	Type             any // a name, or a list of names
	Enum             []any
	Minimum, Maximum *int
	Pattern          string
	Properties       map[string]*schema
	Items            *schema
}

func (s *schema) tell(path string, f facts) {
	f.add("chart value: %s", path)
	leaves("", s.Type, func(_ string, name any) {
		if name != nil {
			f.add("chart value: %s may be of type %v", path, name)
		}
	})
	for _, v := range s.Enum {
		f.add("chart value: %s may be %v", path, v)
	}
}

// chartTexts are tried on each value that has a pattern in a release.
var chartTexts = []string{
	"", "4096", "100m", "1.5Gi", "2G", "30s", "5m", "8760h", "25%", "kafka-1.example:9092", "[::1]:9092",
	"a-* header:id enforce", "b key observe", "c content enforce", "sha256:" + strings.Repeat("0", 64),
}

// try notes which of the limits and texts of another schema s accepts.
func (s *schema) try(path string, was *schema, f facts) {
	if was.Type == "integer" {
		for _, n := range []int{*cmp.Or(was.Minimum, new(0)), *cmp.Or(was.Maximum, new(1<<30))} {
			if n >= *cmp.Or(s.Minimum, &n) && n <= *cmp.Or(s.Maximum, &n) {
				f.add("chart value: %s may be %d", path, n)
			}
		}
	}
	pattern := regexp.MustCompile(s.Pattern)
	for _, text := range chartTexts {
		if was.Pattern != "" && s.takesText() && pattern.MatchString(text) {
			f.add("chart value: %s may be %q", path, text)
		}
	}
}

// takesText reports whether a value may be a string. Otherwise it takes no text, whatever its pattern.
func (s *schema) takesText() (takes bool) {
	leaves("", s.Type, func(_ string, name any) { takes = takes || name == nil || name == "string" })
	return takes
}

// leaves calls each for all plain values in decoded JSON or YAML, with paths such as .a[].b.
func leaves(path string, v any, each func(path string, v any)) {
	switch v := v.(type) {
	case map[string]any:
		for name, inner := range v {
			leaves(fmt.Sprintf("%s.%s", path, name), inner, each)
		}
	case []any:
		for _, inner := range v {
			leaves(path+"[]", inner, each)
		}
	default:
		each(path, v)
	}
}
