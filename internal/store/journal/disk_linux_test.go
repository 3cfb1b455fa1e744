package journal

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

// onDisk returns how many bytes the journal's file takes on the disk.
func onDisk(t *testing.T, j *Journal) int64 {
	t.Helper()
	info, err := j.memory.file.Stat()
	if err != nil {
		t.Fatal(err)
	}
	return info.Sys().(*syscall.Stat_t).Blocks * 512
}

// Room on the disk that nobody uses any more is given back.
func TestRoomIsGivenBack(t *testing.T) {
	j, _ := open(t, t.TempDir())
	defer j.Close()
	var all []*frame.Chunk
	for _, size := range []int{500 << 10, 4 << 10, 100 << 10} {
		for range 5 {
			all = append(all, j.Chunk(size))
		}
	}
	full := onDisk(t, j)
	if full < 3<<20 || j.Size() < 3<<20 {
		t.Errorf("%d bytes are on the disk, and Size is %d", full, j.Size())
	}
	for _, c := range all {
		c.Release()
	}
	j.Trim() // they were used since the last call
	if n := onDisk(t, j); n < full-stepBytes {
		t.Errorf("%d of %d bytes are left at once", n, full)
	}
	if j.Trim(); onDisk(t, j) > full/10 || j.Size() > full/10 {
		t.Errorf("%d of %d bytes are still on the disk, and Size is %d", onDisk(t, j), full, j.Size())
	}
}

// smallDisk is set in the process that runs TestFullDisk on a small disk of its own.
const smallDisk = "ONCEGATE_TEST_SMALL_DISK"

const noMount = "can't mount a disk:"

// On a full disk there is an error, and no batch is noted. Writing to memory for which the disk
// has no room would kill the process.
func TestFullDisk(t *testing.T) {
	dir := os.Getenv(smallDisk)
	if dir == "" {
		onSmallDisk(t)
		return
	}
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=2m"); err != nil {
		t.Fatal(noMount, err)
	}
	j, logs := open(t, dir)
	defer j.Close()
	if logs.FilterMessageSnippet("too small").Len() != 1 {
		t.Errorf("no warning at the start: %v", logs.All())
	}
	for range 3 {
		var all []*frame.Chunk
		for len(all) < 1000 {
			c := j.Chunk(20 << 10)
			if c == nil {
				break
			}
			for i := range c.Bytes() {
				c.Bytes()[i] = 1
			}
			all = append(all, c)
		}
		if len(all) < 10 || len(all) == 1000 {
			t.Errorf("%d chunks on a disk of 2 MiB", len(all))
		}
		if j.Sent(&Batch{}, true, make([]byte, 20<<10), nil) != nil || logs.FilterMessageSnippet("can't be written").Len() == 0 {
			t.Errorf("logged %v", logs.All())
		}
		for _, c := range all {
			c.Release()
		}
		j.Trim()
		j.Trim()
	}
}

// The id of the machine's start is hidden, as with systemd's ProcSubset=pid. So the file may be
// from before a loss of power, and must not be used.
func TestUnknownStartOfTheMachine(t *testing.T) {
	if os.Getenv(smallDisk) == "" {
		onSmallDisk(t)
		return
	}
	if err := syscall.Mount("tmpfs", "/proc/sys/kernel/random", "tmpfs", 0, ""); err != nil {
		t.Fatal(noMount, err)
	}
	dir, _ := written(t, 3)
	j, logs := open(t, dir)
	defer j.Close()
	if len(j.Left) != 0 || logs.FilterMessageSnippet("can't tell whether the machine").Len() != 1 {
		t.Errorf("%d notes are left; logged %v", len(j.Left), logs.All())
	}
}

// onSmallDisk runs the test again, in a process that may mount a disk.
func onSmallDisk(t *testing.T) {
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), smallDisk+"="+t.TempDir())
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	out, err := cmd.CombinedOutput()
	if errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.ENOSPC) || strings.Contains(string(out), noMount) {
		kafka.RequireTools(t, fmt.Errorf("user namespaces: %w", err))
	}
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Fatalf("%v: %s", err, out)
	}
}
