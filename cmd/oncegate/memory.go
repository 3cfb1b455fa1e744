package main

import (
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/oncegate/oncegate/internal/config"
)

// limitMemory tells the garbage collector the container's memory limit, so that it
// works harder before the kernel kills the process. GOMEMLIMIT has priority.
// It returns the limit in bytes, or 0 if it set none.
func limitMemory(root fs.FS) int64 {
	limit := containerMemory(root)
	if limit == 0 || os.Getenv("GOMEMLIMIT") != "" {
		return 0
	}
	limit = config.UsableMemory(limit)
	debug.SetMemoryLimit(limit)
	return limit
}

// maxGarbageForIDs limits how much garbage the memory for ids may add; see limitGarbage.
const maxGarbageForIDs = 32 << 20

// limitGarbage makes the garbage collector run earlier if ids take much memory. By default it waits
// until there is as much garbage as memory in use, so each id would take twice its size. GOGC has
// priority.
func limitGarbage(idBytes int64) {
	if idBytes > 2*maxGarbageForIDs && os.Getenv("GOGC") == "" {
		debug.SetGCPercent(int(max(10, 100*maxGarbageForIDs/idBytes)))
	}
}

// containerMemory returns the smallest memory limit of the control groups that
// this process is in, in bytes, or 0 if there is none. Control groups of version 2
// are nested. A container usually sees its own group as the root.
func containerMemory(root fs.FS) int64 {
	smallest := int64(math.MaxInt64)
	read := func(file string) {
		text, err := fs.ReadFile(root, file)
		if err != nil {
			return
		}
		// "max" means no limit, and so does more memory than any machine has.
		if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && n > 0 && n < 1<<50 {
			smallest = min(smallest, n)
		}
	}
	read("sys/fs/cgroup/memory/memory.limit_in_bytes") // version 1
	groups, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(groups)) {
		group, ok := strings.CutPrefix(strings.TrimSpace(line), "0::/")
		if !ok {
			continue
		}
		for dir := path.Join("sys/fs/cgroup", group); strings.HasPrefix(dir, "sys/fs/cgroup"); dir = path.Dir(dir) {
			read(dir + "/memory.max")
		}
	}
	if smallest == math.MaxInt64 {
		return 0
	}
	return smallest
}
