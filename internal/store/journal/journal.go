// Package journal keeps two things on disk that must outlive the process: batches whose acknowledgement may
// not have reached their clients, and the ids of records (see IDs).
//
// Batches without a producer id are read from the socket into a memory-mapped file. So they outlive the
// process without a copy or a digest for each batch. The memory budget counts them once, also if STATE_DIR is in memory.
// Each has a Note, which names its client, its producer id and its sequence.
// The next process uses the same file. The kernel writes the file to the disk whenever it chooses, so the
// file is valid only until the machine stops.
package journal

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// Config holds the settings of a journal.
type Config struct {
	Dir string // created if it does not exist
	// Size is how many bytes of batches the file can hold.
	Size int64
	// Fsync makes IDs survive a crash of the machine, not only of the process.
	Fsync bool
	// Window is how long IDs remembers a stored id whose topic it doesn't know; 0 means forever.
	Window time.Duration
	Log    *zap.Logger
}

// Journal is a file for what this process has in flight. It is safe for concurrent use.
type Journal struct {
	cfg  Config
	seed uint64

	// These may be used once hasFile is set. Until then mu guards them. See ensureFile.
	lock    *os.File
	memory  memory
	head    *header
	hasFile atomic.Bool

	// Left holds the batches that an earlier process has left, oldest first.
	Left []*Note

	mu    sync.Mutex
	notes []*Note // unused ones
	order uint64  // of the last note

	errors  atomic.Uint64
	failing atomic.Bool
}

// Open opens the file in a directory, or makes it. It fails if another process uses the directory,
// or a newer Oncegate has written to it. If the disk has no room for a new file, that counts among the Errors, and the file
// is made later.
func Open(cfg Config) (*Journal, error) {
	j := &Journal{cfg: cfg, seed: rand.Uint64()}
	if err := j.open(); err != nil {
		return nil, errors.Join(err, j.detach())
	}
	// The first format has numbered files in STATE_DIR itself. It does not tell whether a receipt is spent, and to use one
	// again would lose an equal message. So these files give no receipts, and stay as they are.
	if numbers, _ := fileNumbers(cfg.Dir); len(numbers) > 0 {
		notice.OldJournals.Log(cfg.Log, zap.String("STATE_DIR", cfg.Dir))
	}
	return j, nil
}

// Pending returns the number of batches that are noted.
func (j *Journal) Pending() int64 {
	if !j.hasFile.Load() {
		return 0
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return int64(j.head.used) - int64(len(j.notes))
}

// Seed returns the secret for the digests of records.
func (j *Journal) Seed() uint64 { return j.seed }

// Size returns the journal's size on disk, in bytes.
func (j *Journal) Size() int64 {
	if !j.hasFile.Load() {
		return 0
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.memory.mu.Lock()
	defer j.memory.mu.Unlock()
	return int64(noteAt(j.head.used) + j.memory.room - noteAt(j.head.maxNotes))
}

// Errors returns how often the file had no room, or could not be changed.
func (j *Journal) Errors() uint64 { return j.errors.Load() }

// report logs when the journal begins to fail, and when it works again.
func (j *Journal) report(err error) {
	failing := err != nil
	if failing {
		j.errors.Add(1)
	}
	if j.failing.Load() == failing || j.failing.Swap(failing) == failing {
		return
	}
	if failing {
		notice.JournalNotWritten.Log(j.cfg.Log, zap.String("STATE_DIR", j.cfg.Dir), zap.Error(err))
	} else {
		j.cfg.Log.Info("the journal can be written again", zap.String("STATE_DIR", j.cfg.Dir))
	}
}

// Chunk returns a chunk of the file to read requests into, with one reference. It returns nil if
// there is no room.
func (j *Journal) Chunk(size int) *frame.Chunk {
	if !j.hasFile.Load() {
		return nil
	}
	c, _ := j.memory.chunk(roundUp(size, frame.MinChunk)) // Sent reports it if a batch finds no room
	return c
}

// position returns where part begins in all, −1 if it is somewhere else.
func position(all, part []byte) int {
	at := uintptr(unsafe.Pointer(unsafe.SliceData(part))) - uintptr(unsafe.Pointer(unsafe.SliceData(all)))
	if at >= uintptr(len(all)) {
		return -1
	}
	return int(at)
}

// Trim releases the memory that was not used since the last call. If the file is not made yet, Trim tries that
// instead. So the errors of an idle Oncegate go on for as long as the disk is full.
func (j *Journal) Trim() {
	if !j.hasFile.Load() {
		j.report(j.ensureFile())
		return
	}
	if err := j.memory.trim(); err != nil {
		j.report(err)
	}
}

// Close unlocks the directory, and erases what the next process doesn't need. Notes and chunks must not be
// used afterwards.
func (j *Journal) Close() error {
	var err error
	if j.hasFile.Load() {
		err = j.memory.erase()
	}
	if err := errors.Join(err, j.detach()); err != nil {
		return fmt.Errorf("closing the journal in %s: %w", filepath.Clean(j.cfg.Dir), err)
	}
	return nil
}
