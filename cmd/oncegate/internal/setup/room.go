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

// SetMemoryLimit is how an audit limits its heap. The limit holds for the whole process, so tests that run many commands
// in one process replace this function.
var SetMemoryLimit = debug.SetMemoryLimit

// ToolMemory returns how many bytes a tool may use, or 0 if there is no limit.
func ToolMemory() int64 { return toolMemory(os.DirFS("/")) }

const (
	leastRoom = 32 << 20 // enough for a small topic, which must not be refused
	leastFree = 48 << 20 // what tools may take between two looks at their container
)

// toolMemory leaves a quarter of the free memory to a proxy that grows meanwhile.
func toolMemory(root fs.FS) int64 {
	limit := ContainerMemory(root)
	if limit == 0 {
		return 0
	}
	return max((limit-usedMemory(root))/4*3, leastRoom)
}

// WithinMemory returns a context that ends with the cause ErrNoRoom before a tool outgrows ToolMemory, or its container is full. The
// caller must call stop.
//
// It watches the heap, and so needs no estimate of what each tool keeps. That grows with the dead letters, which the tools
// read first. So a run that does not fit usually ends before it reads the topic.
func WithinMemory(ctx context.Context) (_ context.Context, stop func()) {
	if ToolMemory() > 0 { // if the kernel has to kill a process all the same, it should choose this one
		_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0)
	}
	return withinMemory(ctx, os.DirFS("/"))
}

func withinMemory(ctx context.Context, root fs.FS) (_ context.Context, stop func()) {
	limit, room := ContainerMemory(root), toolMemory(root)
	if room == 0 {
		return ctx, func() {}
	}
	before := debug.SetMemoryLimit(min(room, debug.SetMemoryLimit(-1)))
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		for ticks := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-ticks {
			metrics.Read(heap)
			live := int64(heap[0].Value.Uint64())
			// A third of the room is for garbage, and for the runtime. And the proxy or another tool may have grown since the start.
			if live > room/3*2 || live > leastRoom/2 && limit-usedMemory(root) < max(limit/12, leastFree) {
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
