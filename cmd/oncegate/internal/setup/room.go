package setup

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// The tools run in Oncegate's own container. If they took it past its memory limit, the kernel could kill the proxy.

// ErrNoRoom says that a tool needs more than ToolMemory.
var ErrNoRoom = errors.New("this needs more memory than its container can spare; run it as a Job with a higher limit, as docs/kubernetes.md#run-a-command-as-a-job shows")

// ToolMemory returns how many bytes a tool may use, or 0 if there is no limit.
func ToolMemory() int64 { return toolMemory(os.DirFS("/")) }

// toolMemory leaves a quarter of the free memory to a proxy that grows meanwhile.
func toolMemory(root fs.FS) int64 {
	limit := ContainerMemory(root)
	if limit == 0 {
		return 0
	}
	const least = 32 << 20 // a small topic needs no more, and must not be refused
	return max((limit-usedMemory(root))/4*3, least)
}

// WithinMemory returns a context that ends with the cause ErrNoRoom before a tool outgrows so many bytes. 0 is no limit. The
// caller must call stop.
//
// It watches the heap, and so needs no estimate of what each tool keeps. That grows with the dead letters, which the tools
// read first. So a run ends before it has read the topic, or written to it.
func WithinMemory(ctx context.Context, room int64) (_ context.Context, stop func()) {
	if room == 0 {
		return ctx, func() {}
	}
	before := debug.SetMemoryLimit(min(room, debug.SetMemoryLimit(-1)))
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		for ticks := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-ticks {
			metrics.Read(live)
			if int64(live[0].Value.Uint64()) > room/3*2 { // the rest is for garbage, and for the runtime
				cancel(ErrNoRoom)
			}
		}
	}()
	return ctx, func() {
		cancel(nil)
		debug.SetMemoryLimit(before)
	}
}

// WithCause returns ErrNoRoom instead of an error that it has caused.
func WithCause(ctx context.Context, err error) error {
	if errors.Is(err, context.Canceled) && context.Cause(ctx) == ErrNoRoom {
		return ErrNoRoom
	}
	return err
}
