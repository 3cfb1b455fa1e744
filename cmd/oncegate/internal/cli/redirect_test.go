package cli

import (
	"fmt"
	"io"
	"strings"
	"testing"
)

// The rules themselves are tested in test/chaos, which has a network namespace for them.
func TestRedirectFlags(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"--ports=9092,9094 --user=7":       "{[9092 9094] 9092 7} <nil>",
		"--remove":                         "{[] 0 0} <nil>",
		"--user=7":                         "--ports is missing",
		"--ports=9092":                     "--user must be",
		"--ports=9092,0 --user=7":          `"0" is not a port`,
		"--ports=9092 --user=7 --to=70000": "--to=70000 is not a port",
	} {
		if got := fmt.Sprint(parseRedirectFlags(strings.Fields(args), io.Discard)); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", args, got, want)
		}
	}
}
