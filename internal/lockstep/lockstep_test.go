package lockstep

import (
	"fmt"
	"io"
	"slices"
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

// Only so many tasks wait at a time, and the later ones share their calls, too.
func TestSharedCalls(t *testing.T) {
	var tasks Tasks
	var shared Shared[int, string]
	var sizes []int
	tasks.Run(2*maxWaiting+3, func(i int) {
		got, err := shared.Call(&tasks, i, func(all []int) (results []string, _ error) {
			tasks.Yield() // no task may go on without its result
			sizes = append(sizes, len(all))
			for _, n := range all {
				results = append(results, fmt.Sprint(n))
			}
			return results, nil
		})
		if got != fmt.Sprint(i) || err != nil {
			t.Errorf("task %d got %q, %v", i, got, err)
		}
	})
	if want := []int{maxWaiting, maxWaiting, 3}; !slices.Equal(sizes, want) {
		t.Errorf("the calls had %v arguments, want %v", sizes, want)
	}
}

func TestSharedCallFailsForAll(t *testing.T) {
	var tasks Tasks
	var shared Shared[int, int]
	calls, failed := 0, 0
	tasks.Run(3, func(i int) {
		_, err := shared.Call(&tasks, i, func([]int) ([]int, error) {
			calls++
			return nil, io.EOF
		})
		if err == io.EOF {
			failed++
		}
	})
	if calls != 1 || failed != 3 {
		t.Errorf("%d calls, and %d tasks have failed", calls, failed)
	}
}
