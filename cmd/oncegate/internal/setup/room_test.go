package setup

import (
	"runtime"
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

func TestAToolEndsBeforeItOutgrowsItsRoom(t *testing.T) {
	ample, stopAmple := WithinMemory(t.Context(), 1<<30)
	defer stopAmple()
	tight, stopTight := WithinMemory(t.Context(), 90<<20)
	defer stopTight()
	kept := make([]byte, 64<<20)
	runtime.GC()
	wait.Until(t, "the tool is ended", func() bool { return tight.Err() != nil })
	runtime.KeepAlive(kept)
	if err := WithCause(tight, tight.Err()); err != ErrNoRoom || ample.Err() != nil {
		t.Errorf("with little room: %v; with much: %v", err, ample.Err())
	}
}
