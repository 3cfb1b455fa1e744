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

// outputPage is the page of the manual that has the fields of JSON output.
const outputPage = "docs/reference/output.md"

// jsonTags finds the documented fields of JSON output, also those that show only in rare cases.
func jsonTags(t *testing.T, of tree, f facts) {
	for output, folders := range map[string][]string{
		"audit":      {"internal/audit", "internal/audit/*"},
		"check":      {"cmd/oncegate/internal/check"},
		"find":       {"cmd/oncegate/internal/find", "cmd/oncegate/internal/restore"},
		"/api/state": {"cmd/oncegate/internal/telemetry"},
	} {
		for _, folder := range folders {
			for _, tag := range tagsIn(t, of, folder) {
				if field, _, _ := strings.Cut(tag.Get("json"), ","); word.MatchString(field) && shown(t, outputPage, field) {
					f.add("JSON field: %s of %s", field, output)
				}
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
	// Limits may grow. So each is tried with what the release takes.
	for path, was := range schemasOf(t, released(t)) {
		if s := all[path]; s != nil && was.Minimum != nil && was.Maximum != nil {
			for _, n := range []int{*was.Minimum, *was.Maximum} {
				if n >= *cmp.Or(s.Minimum, &n) && n <= *cmp.Or(s.Maximum, &n) {
					f.add("chart value: %s may be %d", path, n)
				}
			}
		}
	}
	for path, text := range chartTexts {
		if s := all[path]; s != nil && regexp.MustCompile(s.Pattern).MatchString(text) {
			f.add("chart value: %s may be %q", path, text)
		} else if of == released(t) {
			t.Errorf("the release refuses %s: %s", path, text)
		}
	}
}

// chartTexts are texts that the manual shows for values with a pattern.
var chartTexts = map[string]string{
	"upstream.brokers[]":             "kafka-1:9092",
	"container.state.sizeLimit":      "640Mi",
	"gateway.persistence.size":       "2Gi",
	"gateway.idempotencyKeys[]":      "payments-*,!*-retry* json:id observe window=7d",
	"injector.certificates.validity": "2160h",
	"metrics.podMonitor.interval":    "30s",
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
	Enum             []any
	Minimum, Maximum *int
	Pattern          string
	Properties       map[string]*schema
	Items            *schema
}

func (s *schema) tell(path string, f facts) {
	f.add("chart value: %s", path)
	for _, v := range s.Enum {
		f.add("chart value: %s may be %v", path, v)
	}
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
