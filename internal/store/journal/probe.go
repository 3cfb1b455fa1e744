package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"go.uber.org/zap"
)

// This file finds out whether a directory could be opened. Another process may be using it, so
// nothing in it is changed, and a missing one is not made.

// ErrInUse means that a running Oncegate has the directory.
var ErrInUse = errors.New("another Oncegate uses it")

// Room compares what the disk has with what the journal needs when it is full, in bytes.
type Room struct{ Has, Needs int64 }

// Probe returns an error if Open would fail, or could not make its file. It may be ErrInUse.
func Probe(cfg Config) (room Room, err error) {
	if err := checkFormats(cfg.Dir); err != nil {
		return room, err
	}
	_, from := cfg.newLayout()
	room.Needs = int64(from) + cfg.Size
	file, err := openUnlocked(filepath.Join(cfg.Dir, inflight))
	if err != nil {
		return room, err
	}
	if file != nil {
		defer file.Close()
		if info, err := file.Stat(); err == nil && info.Size() > 0 { // Open uses its place on the disk again
			room.Has, err = roomFor(file)
			return room, err
		}
	}
	err = inScratch(cfg.Dir, func(scratch string) error {
		j, err := Open(Config{Dir: scratch, Size: cfg.Size, Log: zap.NewNop()})
		if err != nil {
			return err
		}
		err = j.ensureFile()
		if err == nil {
			room.Has, err = roomFor(j.memory.file)
		}
		return cmp.Or(err, j.Close())
	})
	return room, err
}

// ProbeIDs returns an error if OpenIDs would fail, or no id could be noted. It may be ErrInUse.
func ProbeIDs(cfg Config) error {
	if err := checkFormats(filepath.Dir(cfg.Dir)); err != nil {
		return err
	}
	lock, err := openUnlocked(filepath.Join(cfg.Dir, "lock"))
	if err != nil {
		return err
	}
	if lock != nil {
		lock.Close()
	}
	numbers, err := fileNumbers(cfg.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, n := range numbers {
		file, err := os.Open(fileName(cfg.Dir, n))
		if err != nil {
			return err
		}
		file.Close()
	}
	return inScratch(cfg.Dir, func(scratch string) error {
		return os.WriteFile(fileName(scratch, 1), []byte{kindHeader}, 0o600)
	})
}

// openUnlocked opens a file that lockDir could lock. It returns nil if there is none.
func openUnlocked(name string) (*os.File, error) {
	file, err := os.OpenFile(name, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	// Take a shared lock, so that nobody mistakes it for the exclusive lock of a running Oncegate.
	err = syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB)
	if err == nil {
		err = syscall.Flock(int(file.Fd()), syscall.LOCK_UN)
	}
	if err == nil {
		return file, nil
	}
	file.Close()
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, ErrInUse
	}
	return nil, fmt.Errorf("locking %s: %w", name, err)
}

// inScratch calls try with a temporary directory, and removes it afterwards. It lies in dir, or in the
// directory in which dir would be created.
func inScratch(dir string, try func(scratch string) error) error {
	for dir != filepath.Dir(dir) {
		if _, err := os.Lstat(dir); err == nil {
			break
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		dir = filepath.Dir(dir)
	}
	scratch, err := os.MkdirTemp(dir, ".oncegate-check-")
	if err == nil {
		defer os.RemoveAll(scratch)
		err = try(scratch)
	}
	if failed, ok := errors.AsType[*fs.PathError](err); ok { // its path is that of the scratch directory
		return fmt.Errorf("can't write in %s: %w", dir, failed.Err)
	}
	return err
}
