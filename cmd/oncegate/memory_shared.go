package main

import (
	"context"
	"io/fs"
	"path"
	"runtime/debug"
	"strconv"
	"strings"
	"time"
)

// leaveRoomForState lowers the garbage collector's limit by the container's use of tmpfs, until ctx
// ends. A STATE_DIR in memory counts towards the container's limit, and it grows while Kafka is
// slow. limit is the result of limitMemory.
func leaveRoomForState(ctx context.Context, root fs.FS, limit int64) {
	if limit == 0 {
		return
	}
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		// With a limit near zero, the collector would run without a pause.
		debug.SetMemoryLimit(max(limit-sharedMemory(root), limit/8))
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// sharedMemory returns how many bytes of tmpfs are charged to this process's control group.
func sharedMemory(root fs.FS) int64 {
	files := []string{"sys/fs/cgroup/memory/memory.stat"} // version 1
	groups, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(groups)) {
		if group, ok := strings.CutPrefix(strings.TrimSpace(line), "0::/"); ok {
			files = append(files, path.Join("sys/fs/cgroup", path.Clean("/"+group), "memory.stat"))
		}
	}
	for _, file := range files {
		text, _ := fs.ReadFile(root, file)
		for line := range strings.Lines(string(text)) {
			if number, ok := strings.CutPrefix(line, "shmem "); ok {
				n, _ := strconv.ParseInt(strings.TrimSpace(number), 10, 64)
				return n
			}
		}
	}
	return 0
}
