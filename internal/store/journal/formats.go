package journal

import (
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/syndtr/goleveldb/leveldb/journal"
)

// idsDir is the name of the directory of ids inside STATE_DIR.
const idsDir = "keys"

// errVersion says that a file has a format that this Oncegate can't read.
type errVersion struct{ theirs, ours uint64 }

func (e errVersion) Error() string {
	return fmt.Sprintf("its format has version %d, but this Oncegate reads version %d, so it has changed nothing: use the Oncegate that wrote it, or set STATE_DIR to another directory", e.theirs, e.ours)
}

// checkFormats returns an error if any part of STATE_DIR has a format that this Oncegate must not touch.
// It only reads. It runs before any part is opened, because the parts belong together: a newer Oncegate
// must find all of them unchanged.
//
// So every later format must keep its version where it is now: after the magic of inflight, and in
// the second byte of a numbered file's first item. Files that can't be read are left to their readers.
func checkFormats(stateDir string) error {
	name := filepath.Join(stateDir, inflight)
	if v, ok := inflightVersion(name); ok && v != version {
		return fmt.Errorf("%s: %w", name, errVersion{v, version})
	}
	if err := checkNumbered(stateDir, version); err != nil {
		return err
	}
	return checkNumbered(filepath.Join(stateDir, idsDir), idsVersion)
}

// checkNumbered returns an error if a numbered file in dir has a version above newest.
func checkNumbered(dir string, newest uint64) error {
	numbers, _ := fileNumbers(dir)
	for _, n := range numbers {
		name := fileName(dir, n)
		if v, ok := numberedVersion(name); ok && v > newest {
			return fmt.Errorf("%s: %w", name, errVersion{v, newest})
		}
	}
	return nil
}

func inflightVersion(name string) (v uint64, ok bool) {
	f, err := os.Open(name)
	if err != nil {
		return 0, false
	}
	defer f.Close()
	var head struct{ Magic, Version uint64 }
	err = binary.Read(f, binary.NativeEndian, &head)
	return head.Version, err == nil && head.Magic == magic
}

func numberedVersion(name string) (v uint64, ok bool) {
	f, err := os.Open(name)
	if err != nil {
		return 0, false
	}
	defer f.Close()
	item, err := journal.NewReader(f, nil, true, true).Next()
	if err != nil {
		return 0, false
	}
	var head [2]byte
	_, err = io.ReadFull(item, head[:])
	return uint64(head[1]), err == nil && head[0] == kindHeader
}
