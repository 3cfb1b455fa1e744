package journal

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"unsafe"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// inflight is the name of the file.
const inflight = "inflight"

// open reuses the file if an earlier process has left notes in it. Otherwise it creates a new one, if the disk has room.
func (j *Journal) open() error {
	if err := j.attach(); err == nil {
		if err := j.takeOver(); err != nil {
			return err
		}
	} else if !IsDiskFull(err) || exists(filepath.Join(j.cfg.Dir, inflight)) { // such a file may hold batches in flight
		return err
	}
	err := j.ensureFile()
	if IsDiskFull(err) {
		j.report(err)
		return nil
	}
	return err
}

func exists(name string) bool {
	_, err := os.Lstat(name)
	return !errors.Is(err, fs.ErrNotExist)
}

// newLayout returns how many notes a new file can hold, and where its data begins.
func (cfg *Config) newLayout() (maxNotes uint64, from int) {
	maxNotes = max(stepNotes, uint64(cfg.Size/bytesPerNote))
	return maxNotes, roundUp(noteAt(maxNotes), frame.MinChunk)
}

// attach locks the file, and maps it into memory. It creates an empty one if there is none.
func (j *Journal) attach() (err error) {
	if err := checkFormats(j.cfg.Dir); err != nil {
		return err
	}
	j.lock, err = lockDir(j.cfg.Dir, inflight) // lock the file itself: a separate lock file could be removed
	if err != nil {
		return err
	}
	if err := j.mapWhole(); err != nil {
		return errors.Join(err, j.detach())
	}
	return nil
}

func (j *Journal) mapWhole() error {
	file, err := os.OpenFile(j.lock.Name(), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	j.memory.file, j.memory.onRelease = file, j.memory.takeBack
	info, err := file.Stat()
	if err != nil {
		return err
	}
	// The file may be shorter than it was made: its process may have been killed in memory.cut.
	_, from := j.cfg.newLayout()
	all, err := mapFile(file, max(from+int(j.cfg.Size), int(info.Size())))
	if err != nil {
		return err
	}
	runtime.AddCleanup(j, func(all []byte) { _ = syscall.Munmap(all) }, all) // every chunk points to j
	j.memory.all, j.head = all, (*header)(unsafe.Pointer(unsafe.SliceData(all)))
	return nil
}

// detach closes what attach has opened.
func (j *Journal) detach() (err error) {
	if j.lock == nil {
		return nil
	}
	if j.memory.file != nil {
		err = j.memory.file.Close()
	}
	err = errors.Join(err, unlock(j.lock))
	j.lock = nil
	return err
}

// takeOver adopts the notes that an earlier process has left, or removes them if they must not be used. That needs no room
// on the disk. After an error Oncegate must not run: a later process would find notes that are out of date.
func (j *Journal) takeOver() error {
	file := j.memory.file
	info, err := file.Stat()
	if err != nil || info.Size() < headerBytes || j.head.magic.Load() == 0 {
		return err
	}
	if j.head.magic.Load() == magic && j.head.version != version {
		return errVersion{j.head.version, version}
	}
	left, ok := j.read(uint64(info.Size()))
	switch {
	case ok && len(left) == 0:
		return nil
	case bootID() == "":
		notice.BootUnknown.Log(j.cfg.Log)
	case j.head.magic.Load() == magic && j.head.boot != boot():
		// The file on disk may not show that clients got their successes. Their next equal messages would then be
		// mistaken for retries. Damage may have the same effect.
		j.cfg.Log.Info("the journal is not used, since the machine was restarted after it was written")
	case !ok:
		notice.JournalDamaged.Log(j.cfg.Log, zap.String("file", file.Name()))
	default:
		j.seed = j.head.seed
		j.useFile()
		return j.adopt(left)
	}
	return file.Truncate(0)
}

// ensureFile makes a new file, unless the journal has one. A full disk may not even have room for a directory or an empty file.
func (j *Journal) ensureFile() error {
	if j.hasFile.Load() {
		return nil
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.hasFile.Load() {
		return nil
	}
	if j.lock == nil {
		if err := j.attach(); err != nil {
			return err
		}
	}
	if err := j.begin(); err != nil {
		_ = j.memory.file.Truncate(0) // the ids may need that room
		return err
	}
	j.useFile()
	return nil
}

// useFile is called once the file is valid.
func (j *Journal) useFile() {
	j.hasFile.Store(true)
	if room, err := roomFor(j.memory.file); err == nil && room < int64(len(j.memory.all)) {
		notice.StateDirTooSmall.Log(j.cfg.Log,
			zap.String("STATE_DIR", j.cfg.Dir), zap.Int64("has_bytes", room), zap.Int("needs_bytes", len(j.memory.all)))
	}
}

// bytesPerNote is how many bytes of batches a file has for each note.
const bytesPerNote = 4 << 10

// begin makes a new file. It is valid only once it has its magic.
func (j *Journal) begin() error {
	m := &j.memory
	maxNotes, from := j.cfg.newLayout()
	m.all = m.all[:from+int(j.cfg.Size)]
	if err := m.file.Truncate(0); err != nil {
		return err
	}
	m.room = min(len(m.all), from+stepBytes) // a full disk is found at once
	// The header comes first. On tmpfs, even reading it would kill the next process if it had no room.
	if err := fill(m.file, 0, headerBytes); err != nil {
		return err
	}
	if err := cmp.Or(fill(m.file, from, m.room), m.file.Truncate(int64(len(m.all)))); err != nil {
		return err
	}
	j.notes, m.free = nil, []span{{from, len(m.all)}}
	j.head.version, j.head.maxNotes, j.head.seed, j.head.boot = version, maxNotes, j.seed, boot()
	j.head.magic.Store(magic)
	return nil
}

func boot() uint32 { return checksum([]byte(bootID())) }

// read returns the notes that an earlier process has left in a file of this size, in the order of
// their data. ok is false if the file is damaged.
func (j *Journal) read(size uint64) (left []*Note, ok bool) {
	head := j.head
	if head.magic.Load() != magic || head.used > head.maxNotes || head.maxNotes > (size-headerBytes)/uint64(noteBytes) {
		return nil, false
	}
	for i := range head.used {
		if n := j.note(i); n.state.Load() == stateFree {
			j.notes = append(j.notes, n)
		} else {
			left = append(left, n)
		}
	}
	slices.SortFunc(left, func(a, b *Note) int { return cmp.Compare(a.data, b.data) })
	at := uint64(noteAt(head.maxNotes))
	for _, n := range left {
		if n.sum != n.checksum() || n.data < at || n.data > size || n.length > size-n.data || !n.hasValidData() {
			return nil, false
		}
		at = n.data + n.length
	}
	return left, true
}

// hasValidData reports whether a note has a valid state, and its data has the right checksum.
func (n *Note) hasValidData() bool {
	switch n.state.Load() {
	case stateSend, stateWait:
		return true // see isIntact
	case stateMissed, statePartly:
		digests, _ := n.parts()
		return checksum(digests) == n.digestsSum
	}
	return false
}

// isIntact reports whether a batch has the right checksum. A client may have sent a wrong one, so a
// mismatch does not mean that the file is damaged.
func isIntact(batch []byte) bool {
	h, problem := wire.PeekBatch(batch)
	return problem == wire.BatchOK && wire.SumBatch(batch) == h.CRC
}

// adopt keeps the notes that read has returned. The rest of the file can be used.
func (j *Journal) adopt(left []*Note) error {
	m, at := &j.memory, roundUp(noteAt(j.head.maxNotes), frame.MinChunk)
	for _, n := range left {
		if from := int(n.data); from > at {
			m.free = append(m.free, span{at, from})
		}
		at = int(n.data + n.length)
		n.chunk = frame.Lend(n.Bytes(), m.onRelease)
	}
	m.free = append(m.free, span{at, len(m.all)})
	slices.SortFunc(left, func(a, b *Note) int { return cmp.Compare(a.order, b.order) })
	for _, n := range left {
		switch {
		case n.order == j.order: // the process was killed while it replaced a note
			n.Remove()
		case n.InFlight() && !isIntact(n.Bytes()):
			notice.JournalChecksum.Log(j.cfg.Log, zap.String("file", m.file.Name()))
			n.Remove()
		default:
			j.Left = append(j.Left, n)
			j.order = n.order
		}
	}
	return m.cut(at)
}
