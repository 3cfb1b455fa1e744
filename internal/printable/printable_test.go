package printable

import (
	"encoding/json"
	"strings"
	"testing"
)

const oddName = "a\x1b[2J\r\n\x00\x7f\u009b\u202eö"

func TestNameAndText(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ in, name, text string }{
		{"größe 1", "größe 1", "größe 1"},
		{"a\x1b\n\u202e", `a\x1b\n\u202e`, `a\x1b\n\u202e`},
		{"a\u200bb", "a\u200bb", `a\u200bb`},
		{"a\xff\xfe", "a\uFFFD", "a\uFFFD\uFFFD"},
	} {
		if name, text := Name(c.in), Text(c.in); name != c.name || text != c.text {
			t.Errorf("%q becomes %q and %q, want %q and %q", c.in, name, text, c.name, c.text)
		}
	}
}

func TestLines(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	if err := json.NewEncoder(Lines(&out)).Encode(oddName); err != nil {
		t.Fatal(err)
	}
	var back string
	if err := json.Unmarshal([]byte(out.String()), &back); err != nil || back != oddName || strings.ContainsFunc(strings.TrimSuffix(out.String(), "\n"), IsUnsafe) {
		t.Errorf("%q is read as %q: %v", out.String(), back, err)
	}
	out.Reset()
	Lines(&out).Write([]byte("warn\ttopic a\nerror\x1b\x9b\n"))
	if want := "warn\ttopic a\\u000aerror\\u001b\ufffd\n"; out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}
