package kafka

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// dirPrefix is the beginning of the name of a cluster's folder. The process id of the
// test binary follows.
const dirPrefix = "oncegate-kafka-"

// removeLeftovers removes the folders of test binaries that no longer run. They had no
// time for Close: when a test exceeds its timeout, the process ends without cleanups.
func removeLeftovers() {
	dirs, _ := filepath.Glob(filepath.Join(os.TempDir(), dirPrefix+"*"))
	for _, dir := range dirs {
		id, _, _ := strings.Cut(strings.TrimPrefix(filepath.Base(dir), dirPrefix), "-")
		if pid, err := strconv.Atoi(id); err == nil && errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
			os.RemoveAll(dir)
		}
	}
}
