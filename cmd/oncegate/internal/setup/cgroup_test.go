package setup

import (
	"testing"
	"testing/fstest"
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
			if got := ContainerMemory(root); got != c.want {
				t.Errorf("%d bytes, want %d", got, c.want)
			}
		})
	}
}
