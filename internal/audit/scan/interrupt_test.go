package scan

import (
	"context"
	"errors"
	"testing"

	"github.com/oncegate/oncegate/internal/audit"
)

func TestComparingEndsWithItsContext(t *testing.T) {
	for name, memory := range map[string]int64{"in memory": 8 * minMemory, "on disk": minMemory} {
		ctx, cancel := context.WithCancel(t.Context())
		a, err := NewAuditor(ctx, &audit.Topic{}, Options{Content: true, Memory: memory, TempDir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close()
		const items = 100_000
		for n := range uint64(items) {
			if err := a.bodies.add(digest{high: n * 0x9e3779b97f4a7c15}); err != nil {
				t.Fatal(err)
			}
		}
		compare, comparisons := a.bodies.compare, 0
		a.bodies.compare = func(x, y digest) int {
			cancel()
			comparisons++
			return compare(x, y)
		}
		if _, err := a.Result(); !errors.Is(err, context.Canceled) || comparisons > items/10 {
			t.Errorf("%s: %v, after %d comparisons", name, err, comparisons)
		}
	}
}

// inDir returns a place for spills that are never interrupted.
func inDir(dir string) spillPlace { return spillPlace{dir, context.Background().Err} }
