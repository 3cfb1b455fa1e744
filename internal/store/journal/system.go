package journal

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// IsDiskFull reports whether an error says that a disk has no room, or that the user's quota is used up.
func IsDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// lockDir locks a file of a directory, and creates both if needed. That keeps other processes out until unlock is called,
// or this process ends.
func lockDir(dir, name string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := lockFile(int(f.Fd())); err != nil {
		f.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("another Oncegate uses %s: give each its own directory", dir)
		}
		return nil, fmt.Errorf("locking %s: %w", f.Name(), err)
	}
	return f, nil
}

// unlock ends a lock, and closes its file. Closing is not enough: a child process has a copy of the file while it starts.
func unlock(f *os.File) error {
	return errors.Join(syscall.Flock(int(f.Fd()), syscall.LOCK_UN), f.Close())
}

// lockFile takes a file's exclusive lock. Probe holds the shared lock for a moment, to see whether an
// Oncegate runs. That must not make a start fail, so lockFile waits while the lock is only shared.
func lockFile(fd int) (err error) {
	for range 5000 {
		err = syscall.Flock(fd, syscall.LOCK_EX|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			return err
		}
		if err := syscall.Flock(fd, syscall.LOCK_SH|syscall.LOCK_NB); err != nil { // somebody has the exclusive one
			return err
		}
		if err := syscall.Flock(fd, syscall.LOCK_UN); err != nil {
			return err
		}
		time.Sleep(time.Millisecond)
	}
	return err
}

// mapFile returns a file as memory.
func mapFile(f *os.File, size int) ([]byte, error) {
	all, err := syscall.Mmap(int(f.Fd()), 0, size, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	return all, os.NewSyscallError("mmap", err)
}

// roomFor returns how large a file can become on its disk, including the space that it has already.
func roomFor(f *os.File) (int64, error) {
	var disk syscall.Statfs_t
	var file syscall.Stat_t
	err := errors.Join(syscall.Fstatfs(int(f.Fd()), &disk), syscall.Fstat(int(f.Fd()), &file))
	if err == nil && disk.Blocks == 0 { // it has no limit
		return math.MaxInt64, nil
	}
	return int64(disk.Bavail)*int64(disk.Bsize) + 512*file.Blocks, err
}
