package cli

import (
	"context"
	"fmt"
	"io/fs"
	"math"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

// fillingUp is a control group whose tmpfs changes its size.
type fillingUp struct {
	cgroup, stat string
	bytes        atomic.Int64
}

func (f *fillingUp) Open(name string) (fs.File, error) {
	return fstest.MapFS{
		"proc/self/cgroup": {Data: []byte(f.cgroup)},
		f.stat:             {Data: fmt.Appendf(nil, "anon 5\nshmem_thp 7\nshmem %d\nfile_mapped 9\n", f.bytes.Load())},
	}.Open(name)
}

// The collector gets only the memory that a STATE_DIR in tmpfs leaves.
func TestCollectorLeavesRoomForState(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for _, group := range []*fillingUp{
		{cgroup: "0::/\n", stat: "sys/fs/cgroup/memory.stat"},
		{cgroup: "0::/pod/c\n", stat: "sys/fs/cgroup/pod/c/memory.stat"},
		{cgroup: "4:memory:/x\n", stat: "sys/fs/cgroup/memory/memory.stat"},
		{cgroup: "4:memory:/o.service\n", stat: "sys/fs/cgroup/memory/o.service/memory.stat"},
	} {
		synctest.Test(t, func(t *testing.T) {
			debug.SetMemoryLimit(math.MaxInt64)
			leaveRoomForState(t.Context(), group, 0)
			if got := debug.SetMemoryLimit(-1); got != math.MaxInt64 {
				t.Errorf("%s: GOMEMLIMIT is overruled with %d", group.stat, got)
			}
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			go leaveRoomForState(ctx, group, 8<<30)
			for _, c := range []struct{ state, want int64 }{{0, 8 << 30}, {3 << 30, 5 << 30}, {9 << 30, 1 << 30}, {1 << 30, 7 << 30}} {
				group.bytes.Store(c.state)
				time.Sleep(time.Second)
				synctest.Wait()
				if got := debug.SetMemoryLimit(-1); got != c.want {
					t.Errorf("%s: beside %d bytes of state, the collector has %d, not %d", group.stat, c.state, got, c.want)
				}
			}
		})
	}
}
