package cli

import (
	"io/fs"
	"runtime/debug"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/setup"
	"github.com/oncegate/oncegate/internal/config"
)

// limitMemory tells the garbage collector the container's memory limit, so that it
// works harder before the kernel kills the process. GOMEMLIMIT has priority.
// It returns the limit in bytes, or 0 if it set none.
func limitMemory(env config.Environ, root fs.FS) int64 {
	limit := setup.ContainerMemory(root)
	if limit == 0 || env.Get("GOMEMLIMIT") != "" {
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
func limitGarbage(env config.Environ, idBytes int64) {
	if idBytes > 2*maxGarbageForIDs && env.Get("GOGC") == "" {
		debug.SetGCPercent(int(max(10, 100*maxGarbageForIDs/idBytes)))
	}
}
