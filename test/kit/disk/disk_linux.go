package disk

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// ownMounts is set in the process that InOwnMounts starts.
const ownMounts = "ONCEGATE_TEST_OWN_MOUNTS"

const noMount = "can't mount a disk:"

// InOwnMounts reports whether the test runs in a process that may mount disks, which no other process sees. If not, it runs the
// test again in such a process, and the caller must return.
func InOwnMounts(t *testing.T) bool {
	if os.Getenv(ownMounts) != "" {
		return true
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), ownMounts+"=yes")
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
	return false
}

// Mount mounts a tmpfs with these options until the test ends.
func Mount(t *testing.T, dir, options string) {
	t.Helper()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, options); err != nil {
		t.Fatal(noMount, err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
}

// Disk is a tmpfs.
type Disk struct {
	Dir     string
	t       *testing.T
	fillers []*os.File // they have no names, so Dir looks unused
}

// Small mounts a disk with the options of a tmpfs, such as size=2m.
func Small(t *testing.T, options string) *Disk {
	t.Helper()
	d := &Disk{Dir: t.TempDir(), t: t}
	Mount(t, d.Dir, options)
	d.mustBe(d.addFiller(), nil)
	t.Cleanup(d.Free)
	return d
}

func (d *Disk) addFiller() error {
	f, err := os.CreateTemp(d.Dir, "filler")
	if err != nil {
		return err
	}
	d.fillers = append(d.fillers, f)
	return os.Remove(f.Name())
}

// Fill takes all room that is left for data.
func (d *Disk) Fill() {
	d.t.Helper()
	_, err := d.fillers[0].Write(make([]byte, 64<<20))
	d.mustBe(err, syscall.ENOSPC)
}

// FillWithFiles leaves no room for another file or directory. The disk needs the option nr_inodes.
func (d *Disk) FillWithFiles() {
	d.t.Helper()
	var err error
	for err == nil && len(d.fillers) < 100 {
		err = d.addFiller()
	}
	d.mustBe(err, syscall.ENOSPC)
}

// Free gives the room back. The disk can't be filled again.
func (d *Disk) Free() {
	for _, f := range d.fillers {
		f.Close()
	}
	d.fillers = nil
}

func (d *Disk) mustBe(err, want error) {
	d.t.Helper()
	if !errors.Is(err, want) {
		d.t.Fatalf("filling the disk: the error is %v, want %v", err, want)
	}
}
