package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/test/kit/settings"
)

var (
	span     = regexp.MustCompile("`([^`\n]+)`")
	variable = regexp.MustCompile(`^([A-Z]+_)[A-Z0-9_]*[A-Z0-9]`)
	anyPath  = regexp.MustCompile(`(?m)(_FILE=).*$`)
)

// Every setting that a page names exists.
func TestSettingsExist(t *testing.T) {
	var families []string
	for _, name := range settings.Names() {
		family, _, _ := strings.Cut(name, "_")
		families = append(families, family+"_")
	}
	named := 0
	for _, p := range pages(t) {
		if p.path == "CHANGELOG.md" { // it names former ones
			continue
		}
		for _, m := range span.FindAllStringSubmatch(p.text, -1) {
			name := variable.FindStringSubmatch(m[1])
			if name == nil || !slices.Contains(families, name[1]) {
				continue
			}
			named++
			if !settings.Has(name[0]) {
				t.Errorf("%s names %s, which is no setting", p.path, name[0])
			}
		}
	}
	if named < 100 {
		t.Errorf("only %d settings were found", named)
	}
}

// The settings in examples are accepted together.
func TestSettingsAreAccepted(t *testing.T) {
	anyFile := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(anyFile, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, b := range blocks(t, "ini") {
		environ := strings.Split(anyPath.ReplaceAllString(b.text, "${1}"+anyFile), "\n")
		if !strings.Contains(b.text, "UPSTREAM_BROKERS=") {
			environ = append(environ, "UPSTREAM_BROKERS=kafka-1:9092")
		}
		if _, warnings, err := config.Load(environ); err != nil || len(warnings) > 0 {
			t.Errorf("%s: %v %v", b.name, err, warnings)
		}
	}
}

var annotation = regexp.MustCompile(`\b(?:injector\.)?oncegate\.io/[\w.-]*\w`)

// Kubernetes objects in examples can be read, and every annotation that a page
// names exists.
func TestAnnotationsExist(t *testing.T) {
	for _, b := range blocks(t, "yaml") {
		if err := yaml.Unmarshal([]byte(b.text), new(any)); err != nil {
			t.Errorf("%s: %v", b.name, err)
		}
	}
	var code []byte
	for _, file := range []string{"annotations.go", "annotate.go"} { // those that users set, and the injector's own
		text, err := os.ReadFile(root + "cmd/oncegate/internal/inject/" + file)
		if err != nil {
			t.Fatal(err)
		}
		code = append(code, text...)
	}
	named := 0
	for _, p := range pages(t) {
		for _, b := range p.blocks {
			p.text += b.text
		}
		for _, a := range annotation.FindAllString(p.text, -1) {
			named++
			setting, isSetting := strings.CutPrefix(a, "oncegate.io/env.")
			known := strings.Contains(string(code), `"`+strings.TrimPrefix(a, "oncegate.io/")+`"`)
			if isSetting {
				known = setting == "SETTING" || settings.Has(setting) || strings.HasPrefix(setting, "OTEL_") // the SDK reads those
			}
			if !known {
				t.Errorf("%s names %s, which does not exist", p.path, a)
			}
		}
	}
	if named < 20 {
		t.Errorf("only %d annotations were found", named)
	}
}
