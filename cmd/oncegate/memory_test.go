package main

import (
	"fmt"
	"math"
	"runtime/debug"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/oncegate/oncegate/internal/config"
)

func TestContainerMemory(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"none":              {nil, 0},
		"unlimited":         {map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "max\n"}, 0},
		"a container":       {map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "134217728\n"}, 128 << 20},
		"the pod's is less": {map[string]string{"proc/self/cgroup": "0::/pod/c\n", "sys/fs/cgroup/pod/c/memory.max": "max\n", "sys/fs/cgroup/pod/memory.max": "67108864\n"}, 64 << 20},
		"outside the mount": {map[string]string{"proc/self/cgroup": "0::/../../other\n", "sys/fs/memory.max": "1\n"}, 0},
		"version 1":         {map[string]string{"proc/self/cgroup": "4:memory:/x\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "268435456\n"}, 256 << 20},
		"version 1, an ECS task": {map[string]string{"proc/self/cgroup": "4:memory:/ecs/task/c\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
			"sys/fs/cgroup/memory/memory.stat":           "shmem 0\nhierarchical_memory_limit 268435456\nhierarchical_memsw_limit 536870912\n"}, 256 << 20},
		"version 1, a service": {map[string]string{"proc/self/cgroup": "5:cpu:/other\n4:memory:/system.slice/o.service\n0::/\n",
			"sys/fs/cgroup/memory/other/memory.limit_in_bytes":                  "4096\n",
			"sys/fs/cgroup/memory/system.slice/o.service/memory.limit_in_bytes": "268435456\n"}, 256 << 20},
		"version 1, a service's slice": {map[string]string{"proc/self/cgroup": "4:blkio,memory:/a.slice/o.service\n",
			"sys/fs/cgroup/memory/memory.stat":                   "hierarchical_memory_limit 9223372036854771712\n",
			"sys/fs/cgroup/memory/a.slice/o.service/memory.stat": "hierarchical_memory_limit 134217728\n"}, 128 << 20},
		"version 1, a service in a container": {map[string]string{"proc/self/cgroup": "4:memory:/docker/c/system.slice/o.service\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes":                        "536870912\n",
			"sys/fs/cgroup/memory/system.slice/o.service/memory.limit_in_bytes": "134217728\n"}, 128 << 20},
		"version 1 unlimited": {map[string]string{"sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			root := fstest.MapFS{}
			for file, text := range c.files {
				root[file] = &fstest.MapFile{Data: []byte(text)}
			}
			if got := containerMemory(root); got != c.want {
				t.Errorf("%d bytes, want %d", got, c.want)
			}
		})
	}
}

// The garbage collector gets the limit, unless the user has set GOMEMLIMIT.
func TestLimitMemory(t *testing.T) {
	root := fstest.MapFS{
		"proc/self/cgroup":         {Data: []byte("0::/\n")},
		"sys/fs/cgroup/memory.max": {Data: []byte("1073741824\n")},
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	t.Setenv("GOMEMLIMIT", "1GiB")
	limitMemory(root)
	if got := debug.SetMemoryLimit(-1); got != math.MaxInt64 {
		t.Errorf("GOMEMLIMIT was overruled: %d", got)
	}
	t.Setenv("GOMEMLIMIT", "")
	want := int64(1 << 30 / 10 * 9)
	if got := limitMemory(root); got < want || got > want+10 || debug.SetMemoryLimit(-1) != got {
		t.Errorf("%d bytes, want %d; the collector has %d", got, want, debug.SetMemoryLimit(-1))
	}
}

// What the user has set wins, with a warning if it can't fit.
func TestFitMemory(t *testing.T) {
	root := fstest.MapFS{"sys/fs/cgroup/memory/memory.limit_in_bytes": {Data: []byte("536870912\n")}}
	t.Setenv("GOMEMLIMIT", "")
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
