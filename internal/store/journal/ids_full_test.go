//go:build linux

package journal

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"
)

// While the disk is full, writes fail. They leave no files behind. Later the ids are noted
// again.
func TestIDsOnAFullDisk(t *testing.T) {
	if os.Getenv("DISK_IS_FULL") == "" { // the limit counts for the whole process
		child := exec.Command(os.Args[0], "-test.run=^TestIDsOnAFullDisk$")
		child.Env = append(os.Environ(), "DISK_IS_FULL=yes")
		if out, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	dir := t.TempDir()
	n := openIDs(t, dir, 100)
	n.store(0, 1)
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &before); err != nil {
		t.Fatal(err)
	}
	signal.Ignore(syscall.SIGXFSZ)
	full := before
	full.Cur = 1
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &full); err != nil {
		t.Fatal(err)
	}
	for i := range uint64(100) {
		n.claim(10 + i)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &before); err != nil {
		t.Fatal(err)
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) > 3 || n.log.Errors() != 100 {
		t.Errorf("%d files, %d errors, %v", len(files), n.log.Errors(), err)
	}
	n.claim(2)
	if again := openIDs(t, copyOf(t, dir), 100); again.stored.Len() != 1 || again.table.Pending() != 101 {
		t.Errorf("%d stored keys, %d pending", again.stored.Len(), again.table.Pending())
	}
}
