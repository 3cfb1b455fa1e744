package cli

import (
	"fmt"
	"math"
	"runtime/debug"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/oncegate/oncegate/internal/config"
)

// The garbage collector gets the limit, unless the user has set GOMEMLIMIT.
func TestLimitMemory(t *testing.T) {
	root := fstest.MapFS{
		"proc/self/cgroup":         {Data: []byte("0::/\n")},
		"sys/fs/cgroup/memory.max": {Data: []byte("1073741824\n")},
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	limitMemory(config.Environ{"GOMEMLIMIT=1GiB"}, root)
	if got := debug.SetMemoryLimit(-1); got != math.MaxInt64 {
		t.Errorf("GOMEMLIMIT was overruled: %d", got)
	}
	want := int64(1 << 30 / 10 * 9)
	if got := limitMemory(nil, root); got < want || got > want+10 || debug.SetMemoryLimit(-1) != got {
		t.Errorf("%d bytes, want %d; the collector has %d", got, want, debug.SetMemoryLimit(-1))
	}
}

// What the user has set wins, with a warning if it can't fit.
func TestFitMemory(t *testing.T) {
	t.Parallel()
	root := fstest.MapFS{"sys/fs/cgroup/memory/memory.limit_in_bytes": {Data: []byte("536870912\n")}}
	for setting, want := range map[string]string{
		"":                           "120 []",
		"MEMORY_BUDGET_BYTES=256MiB": "256 [Oncegate can run out of memory if all its tables fill up: raise the container's memory limit to 759MiB",
	} {
		environ := []string{"UPSTREAM_BROKERS=kafka:9092", setting}
		cfg, _, _ := config.Load(environ)
		warnings := fitMemory(&cfg, environ, root)
		if got := fmt.Sprint(int64(cfg.MemoryBudgetBytes>>20), " ", warnings); !strings.HasPrefix(got, want) {
			t.Errorf("%q: %s", setting, got)
		}
	}
}
