package setup

import (
	"context"
	"fmt"
	"io/fs"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"github.com/oncegate/oncegate/test/kit/wait"
)

func TestAToolLeavesRoomForTheProxy(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"no limit":  {nil, 0},
		"version 2": {map[string]string{"sys/fs/cgroup/memory.max": "536870912", "sys/fs/cgroup/memory.stat": "anon 100663296\nfile 300000000\nshmem 33554432\n"}, 288 << 20},
		"version 1": {map[string]string{"sys/fs/cgroup/memory/memory.limit_in_bytes": "536870912", "sys/fs/cgroup/memory/memory.stat": "cache 300000000\nrss 134217728\n"}, 288 << 20},
		"full":      {map[string]string{"sys/fs/cgroup/memory.max": "536870912", "sys/fs/cgroup/memory.stat": "anon 536870912\n"}, 32 << 20},
	} {
		root := fstest.MapFS{}
		for file, text := range c.files {
			root[file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := toolMemory(root); got != c.want {
			t.Errorf("%s: %d bytes, want %d", name, got, c.want)
		}
	}
}

// container is a control group whose use of memory can change.
type container struct {
	limit int
	used  atomic.Int64
}

func (c *container) Open(name string) (fs.File, error) {
	return fstest.MapFS{
		"sys/fs/cgroup/memory.max":  {Data: fmt.Append(nil, c.limit)},
		"sys/fs/cgroup/memory.stat": {Data: fmt.Append(nil, "anon ", c.used.Load())},
	}.Open(name)
}

func TestAToolEndsBeforeItsContainerIsFull(t *testing.T) {
	large := &container{limit: 1 << 30}
	ample, stopAmple := withinMemory(t.Context(), large)
	defer stopAmple()
	tight, stopTight := withinMemory(t.Context(), &container{limit: 120 << 20})
	defer stopTight()
	kept := make([]byte, 64<<20)
	defer runtime.KeepAlive(kept)
	runtime.GC()
	wait.Until(t, "the tool has outgrown its room", func() bool { return tight.Err() != nil })
	if err := WithCause(tight, tight.Err()); err != ErrNoRoom || ample.Err() != nil {
		t.Errorf("with little room: %v; with much: %v", err, ample.Err())
	}
	large.used.Store(1000 << 20)
	wait.Until(t, "others have taken the room", func() bool { return context.Cause(ample) == ErrNoRoom })
}
