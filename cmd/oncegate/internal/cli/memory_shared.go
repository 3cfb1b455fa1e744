package cli

import (
	"context"
	"io/fs"
	"runtime/debug"
	"time"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/setup"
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
		debug.SetMemoryLimit(max(limit-setup.SharedMemory(root), limit/8))
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
