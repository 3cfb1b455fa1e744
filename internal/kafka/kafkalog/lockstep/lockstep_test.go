package lockstep

import (
	"strings"
	"testing"
)

// play runs a task for each script, and returns the letters in the order in which the tasks have reached them. A dot
// is Yield, and an exclamation mark is YieldToAll.
func play(scripts ...string) string {
	var tasks Tasks
	var order strings.Builder
	tasks.Run(len(scripts), func(i int) {
		for _, step := range scripts[i] {
			switch step {
			case '.':
				tasks.Yield()
			case '!':
				tasks.YieldToAll()
			default:
				order.WriteRune(step)
			}
		}
	})
	tasks.Yield() // outside Run, it must return
	return order.String()
}

func TestOrder(t *testing.T) {
	for scripts, want := range map[string]string{
		"":              "",
		"a.b!c":         "abc",
		"ab cd":         "abcd",
		"a.d.f b c.e":   "abcdef",
		"a!e b.c.d":     "abcde",
		"a!c.d b!e":     "abcde",
		"a.c!f b.d.e!g": "abcdefg",
	} {
		if got := play(strings.Fields(scripts)...); got != want {
			t.Errorf("%q ran as %q, want %q", scripts, got, want)
		}
	}
}
