package kafka

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// Cached returns the path of a folder in the cache. If the folder doesn't exist, build
// fills it first; other processes that need the same folder wait for that. The cache is
// at ONCEGATE_CACHE, by default in the folder oncegate of the user's cache folder.
func Cached(name string, build func(dir string) error) (string, error) {
	cache, err := cacheDir()
	if err != nil {
		return "", err
	}
	final := filepath.Join(cache, name)
	if err := os.MkdirAll(filepath.Dir(final), 0o755); err != nil {
		return "", err
	}
	lock, err := os.OpenFile(final+".lock", os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return "", err
	}
	defer lock.Close() // this releases the lock
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", fmt.Errorf("locking %s: %w", lock.Name(), err)
	}
	if _, err := os.Stat(final); err == nil {
		return final, nil
	}
	// The folder gets its final name only once it is complete: if a build is killed,
	// nobody uses what it has left.
	partial := final + ".partial"
	if err := os.RemoveAll(partial); err != nil {
		return "", err
	}
	if err := os.Mkdir(partial, 0o755); err != nil {
		return "", err
	}
	if err := build(partial); err != nil {
		return "", err
	}
	return final, os.Rename(partial, final)
}

func cacheDir() (string, error) {
	if dir := os.Getenv("ONCEGATE_CACHE"); dir != "" {
		return dir, nil
	}
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("no cache folder (set ONCEGATE_CACHE): %w", err)
	}
	return filepath.Join(dir, "oncegate"), nil
}
