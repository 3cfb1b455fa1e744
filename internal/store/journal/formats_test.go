package journal

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unsafe"

	"github.com/syndtr/goleveldb/leveldb/journal"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/ids"
)

// writeItems writes the first numbered file of dir.
func writeItems(t *testing.T, dir string, items ...string) {
	t.Helper()
	var b bytes.Buffer
	w := journal.NewWriter(&b)
	for _, item := range items {
		next, _ := w.Next()
		next.Write([]byte(item))
	}
	w.Close()
	os.MkdirAll(dir, 0o700)
	if err := os.WriteFile(fileName(dir, 1), b.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
}

func contentOf(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := make(map[string]string)
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		b, _ := os.ReadFile(path) // nothing for a directory
		all[path] = string(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// test/compat does the same with files that the release has written.
func TestFirstFormatIsLeftAlone(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeItems(t, dir, "H\x01seedseed", "I\x01\x02")
	before := contentOf(t, dir)[fileName(dir, 1)]
	j, logs := open(t, dir)
	j.Close()
	if lines := logs.All(); len(lines) != 1 || lines[0].Level != zap.WarnLevel {
		t.Errorf("the log has %v", lines)
	}
	if after := contentOf(t, dir)[fileName(dir, 1)]; after != before || len(j.Left) > 0 {
		t.Errorf("the file has changed, or gives %d receipts", len(j.Left))
	}
}

// Whichever part of STATE_DIR is newer, and whichever is opened, no file is made or changed.
func TestNewerFormatIsNotTouched(t *testing.T) {
	t.Parallel()
	newer := map[string]func() (dir string, theirs int){
		"inflight": func() (string, int) {
			dir, file := written(t, 1)
			overwrite(t, file, int64(unsafe.Offsetof(header{}.version)), []byte{version + 1})
			return dir, version + 1
		},
		"keys": func() (string, int) {
			dir, _ := written(t, 0)
			writeItems(t, filepath.Join(dir, idsDir), string([]byte{kindHeader, idsVersion + 1}))
			return dir, idsVersion + 1
		},
		"numbered files": func() (string, int) {
			dir := t.TempDir()
			writeItems(t, dir, string([]byte{kindHeader, version + 1}))
			return dir, version + 1
		},
	}
	for name, prepare := range newer {
		dir, theirs := prepare()
		before := contentOf(t, dir)
		_, ofJournal := Open(configOf(dir, zap.NewNop()))
		stored := ids.NewMemory(10, 0)
		_, ofIDs := OpenIDs(configOf(filepath.Join(dir, idsDir), zap.NewNop()), ids.NewTableIn(stored), stored)
		for _, err := range []error{ofJournal, ofIDs} {
			if err == nil || !strings.Contains(err.Error(), fmt.Sprintf("has version %d,", theirs)) || strings.Contains(err.Error(), "empty") {
				t.Errorf("%s: error %v", name, err)
			}
		}
		if !maps.Equal(contentOf(t, dir), before) {
			t.Errorf("%s: the directory has changed", name)
		}
	}
}
