package check

import (
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// jsonFields returns the paths of all fields in the JSON form of a type.
func jsonFields(t reflect.Type, path string) (all []string) {
	switch t.Kind() {
	case reflect.Pointer:
		return jsonFields(t.Elem(), path)
	case reflect.Slice:
		return jsonFields(t.Elem(), path+"[]")
	case reflect.Struct:
		for field := range t.Fields() {
			if !field.IsExported() { // it is not printed
				continue
			}
			name := strings.TrimPrefix(path+"."+field.Tag.Get("json"), ".")
			all = append(append(all, name), jsonFields(field.Type, name)...)
		}
	}
	return all
}

// The page lists every field, in the order in which it is printed.
func TestFieldsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/output.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "## check kafka --json")
	var documented []string
	for _, m := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\|").FindAllStringSubmatch(table, -1) {
		documented = append(documented, m[1])
	}
	if want := jsonFields(reflect.TypeFor[Report](), ""); !slices.Equal(documented, want) {
		t.Errorf("docs/reference/output.md has the fields\n%q, want\n%q", documented, want)
	}
}

func TestMissingMessagesOutrankWhatIsNotConfirmed(t *testing.T) {
	r := New()
	r.noteUnseen("an empty topic", "")
	r.warnOfUnseen("an unknown limit", "")
	if got := r.String(); !strings.HasPrefix(got, "Not confirmed") {
		t.Error(got)
	}
	r.warnOfMissing("a conflict", "")
	const rest = "- a conflict\n\nLook at this, too:\n\n- an empty topic\n\n- an unknown limit\n"
	if got := r.String(); !strings.HasPrefix(got, "Messages may be missing") || !strings.HasSuffix(got, rest) {
		t.Error(got)
	}
}
