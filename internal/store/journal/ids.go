package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// IDs records on disk which ids are pending and which are stored, so that Oncegate still knows them
// after a kill. It is not safe for concurrent use.
//
// It is a series of files. A new one begins with the ids that are pending then. An old one is
// removed once all its stored ids are forgotten (see keyfiles.go).
type IDs struct {
	cfg    Config
	table  *ids.Table
	stored *ids.Memory
	lock   *os.File // nil while the disk has no room for it

	number         int
	file           *itemWriter // nil after a failure, until a new one is begun
	pending        int64       // bytes that the file began with
	maxFileBytes   int64       // bytes in a file, if few ids are pending
	closed         []closedFile
	before         uint64       // stored.Added() when the file was begun
	settled        []ids.Stored // see Settled
	failing        bool
	failed         int64 // the time of the last failed write, in milliseconds
	incompleteFile int   // the number of the last file that setIncomplete has changed
	errors         uint64
}

// idFileBytes limits the size of a file if the memory holds few ids. With more memory for ids, the files
// are larger.
const idFileBytes = 1 << 20

// OpenIDs reads the ids of an earlier process into table. stored is the table's memory, and its rules
// must be set. From then on, Claimed and Settled write to the directory. OpenIDs fails if another process
// uses the directory, or if a newer Oncegate has written to the STATE_DIR around it.
func OpenIDs(cfg Config, table *ids.Table, stored *ids.Memory) (*IDs, error) {
	if filepath.Base(cfg.Dir) == idsDir {
		if err := checkFormats(filepath.Dir(cfg.Dir)); err != nil {
			return nil, err
		}
	}
	k := &IDs{cfg: cfg, table: table, stored: stored, maxFileBytes: max(idFileBytes, int64(stored.Room())*storedIDLen/4)}
	if err := k.ensureLock(); IsDiskFull(err) {
		k.report(err)
	} else if err != nil {
		return nil, err
	}
	if err := k.restore(); err != nil {
		k.Close()
		return nil, err
	}
	return k, nil
}

// ensureLock locks the directory, unless that is done.
func (k *IDs) ensureLock() (err error) {
	if k.lock == nil {
		k.lock, err = lockDir(k.cfg.Dir, "lock")
	}
	return err
}

// restore reads all files, and begins a new one. If there are none, the first one is begun later.
func (k *IDs) restore() error {
	numbers, err := fileNumbers(k.cfg.Dir)
	if errors.Is(err, fs.ErrNotExist) { // the disk has no room for the directory
		return nil
	}
	if err != nil || len(numbers) == 0 {
		return err
	}
	r := idReader{table: k.table, stored: k.stored, window: k.cfg.Window.Milliseconds(), claims: make(map[ids.Slot]*ids.Claim)}
	for _, n := range numbers {
		k.switchToFile(n)
		if err := r.readFile(fileName(k.cfg.Dir, n), k.cfg.Log); err != nil {
			return err
		}
	}
	r.finish(time.Now().UnixMilli(), r.boot == bootID() || k.cfg.Fsync)
	if n := k.stored.Len() + k.table.Pending(); n > 0 {
		k.cfg.Log.Info("restored the ids from STATE_DIR", zap.Int("keys", n))
	}
	k.report(k.begin()) // the disk may be full, but no id is missing yet
	return nil
}

// RulesChanged records for each rule since when all of its ids are known. The first file does so by itself.
func (k *IDs) RulesChanged() {
	if k.number > 0 {
		k.write(k.putRules)
	}
}

// Begin writes the first file, unless there is one. It says since when the rules are whole.
func (k *IDs) Begin() {
	if k.number == 0 {
		k.report(k.begin())
	}
}

// WholeChanged records since when the memory has all ids, and does what RulesChanged does. Only a file's header has that time.
func (k *IDs) WholeChanged() {
	if k.number > 0 {
		k.report(k.begin())
	}
}

// Claimed records the ids of a claim. Call it before the claim's records are sent. Then their retries go
// into the same slot, even after a restart.
func (k *IDs) Claimed(c *ids.Claim) {
	k.write(func(w *itemWriter) { w.claim(c, k.stored.Topic(c.Slot.Topic)) })
}

// Settled records the outcome of a claim: what its slot holds.
func (k *IDs) Settled(c *ids.Claim) {
	k.settled = k.settled[:0]
	k.table.Settled(c, func(id ids.ID, at ids.Place, stored bool) {
		if stored && at.Partition == c.Slot.Partition {
			k.settled = append(k.settled, ids.Stored{ID: id, Place: at})
		}
	})
	k.write(func(w *itemWriter) {
		w.settled(c.Slot, k.stored.Topic(c.Slot.Topic), time.Now().UnixMilli(), k.settled)
	})
}

// Added records entries that belong to no claim. They must all be of one partition.
func (k *IDs) Added(topic kafkaid.TopicID, all []ids.Stored) {
	slot := ids.Slot{Topic: topic, Partition: all[0].Partition, ProducerID: -1}
	k.write(func(w *itemWriter) { w.settled(slot, k.stored.Topic(topic), time.Now().UnixMilli(), all) })
}

// Learnt is Added for ids that were stored earlier. Each keeps its time, to the second.
func (k *IDs) Learnt(topic kafkaid.TopicID, all []ids.Stored) {
	k.write(func(w *itemWriter) {
		for rest := all; len(rest) > 0; {
			n := 1
			for n < len(rest) && rest[n].At/1000 == rest[0].At/1000 {
				n++
			}
			w.settled(ids.Slot{Topic: topic, Partition: rest[0].Partition, ProducerID: -1}, k.stored.Topic(topic), rest[n-1].At, rest[:n])
			rest = rest[n:]
		}
	})
}

func (k *IDs) putRules(w *itemWriter) { w.rules(k.stored.Shares(), k.failed) }

// write appends items to the file. If that fails, they exist only in memory. The next call then starts a
// new file, which begins with all pending ids.
func (k *IDs) write(items func(*itemWriter)) {
	var err error
	if k.file == nil {
		err = k.begin()
	}
	if err == nil {
		items(k.file)
		err = k.file.flush(k.cfg.Fsync)
	}
	if err == nil && k.file.written > k.maxFileBytes+2*k.pending {
		err = k.begin()
	}
	if err != nil {
		k.failed = time.Now().UnixMilli()
	}
	if IsDiskFull(err) { // after another error, overwriting might fail halfway, and damage the file
		k.setIncomplete()
	}
	k.report(err)
}

// report records whether writing has worked.
func (k *IDs) report(err error) {
	if err != nil {
		k.errors++
		if k.file != nil {
			k.file.Close()
			k.file = nil
		}
		if !k.failing {
			notice.IDsNotWritten.Log(k.cfg.Log, zap.String("STATE_DIR", k.cfg.Dir), zap.Error(err))
		}
	}
	k.failing = err != nil
}

// Errors returns how often writing has failed.
func (k *IDs) Errors() uint64 { return k.errors }

// Close closes the file. The directory can then be opened again.
func (k *IDs) Close() error {
	if k.file != nil {
		k.file.Close()
	}
	if k.lock == nil {
		return nil
	}
	if err := unlock(k.lock); err != nil {
		return fmt.Errorf("closing the files of ids in %s: %w", filepath.Clean(k.cfg.Dir), err)
	}
	return nil
}
