package journal

import (
	"errors"
	"os"
	"slices"

	"github.com/oncegate/oncegate/dedup/ids"
)

// Each run of stored ids is tagged with the number of its file. The oldest files are removed first, since
// a later file may settle the claims of an earlier one.
//
// A few long-lived ids of a rule with little traffic could keep all files from being removed. So if most
// ids in the oldest files are forgotten, the rest are copied into one file that replaces them.

// closedFile is a file that is no longer written.
type closedFile struct {
	number int
	ids    int // how many stored ids were noted in it
}

// switchToFile adds the current file to the closed ones. Ids that are stored from now on belong to the
// file with this number.
func (k *IDs) switchToFile(number int) {
	if k.number > 0 {
		k.closed = append(k.closed, closedFile{k.number, int(k.stored.Added() - k.before)})
		k.before = k.stored.Added()
	}
	k.number = number
	k.stored.SetTag(number)
}

// begin starts a new file with all pending ids, and removes the files that are no longer needed.
func (k *IDs) begin() (err error) {
	if k.file != nil {
		k.file.Close()
		k.file = nil
	}
	if err := k.ensureLock(); err != nil {
		return err
	}
	if err := k.removeOld(); err != nil { // first, since the disk may be full
		return err
	}
	k.file, err = k.create(k.number+1, k.cfg.Fsync, func(w *itemWriter) {
		for _, c := range k.table.Claims() {
			w.claim(c, k.stored.Topic(c.Slot.Topic))
		}
	})
	if err != nil {
		return err
	}
	k.switchToFile(k.number + 1)
	k.pending = k.file.written
	if err := k.removeOld(); err != nil {
		return err
	}
	return k.compact()
}

// create writes a file with some first items. It renames the file into place once they are all written.
func (k *IDs) create(number int, sync bool, items func(*itemWriter)) (*itemWriter, error) {
	name := fileName(k.cfg.Dir, number)
	unfinished := name + ".new"
	file, err := os.OpenFile(unfinished, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	w := newItemWriter(file)
	w.header(max(k.stored.CompleteSince(), k.failed))
	k.putRules(w)
	items(w)
	err = w.flush(sync)
	if err == nil {
		err = os.Rename(unfinished, name)
	}
	if err != nil { // the disk may be full, and there will be many attempts
		file.Close()
		return nil, errors.Join(err, os.Remove(unfinished))
	}
	return w, nil
}

// setIncomplete makes the newest file say that ids are missing. The next file would say that too, but the process may end
// before there is room for one. The next process would then take its window for whole, and not read the ids from their topics.
// The header is overwritten in place, which needs no room.
func (k *IDs) setIncomplete() {
	if k.incompleteFile == k.number {
		return
	}
	file, err := os.OpenFile(fileName(k.cfg.Dir, k.number), os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer file.Close()
	if clearWhole(file, k.cfg.Fsync) == nil {
		k.incompleteFile = k.number
	}
}

// known returns for each closed file how many of its ids are still remembered. Ids that are older than
// the first file are counted with that file.
func (k *IDs) known() []int {
	known := make([]int, len(k.closed)+1)
	for _, r := range k.stored.Runs() {
		i, _ := slices.BinarySearchFunc(k.closed, r.Tag(), func(f closedFile, tag int) int { return f.number - tag })
		known[i] += r.Len()
	}
	return known[:len(k.closed)]
}

// removeOld removes the oldest closed files. It stops at the first one with an id that is still remembered.
func (k *IDs) removeOld() error {
	known, n := k.known(), 0
	for n < len(known) && known[n] == 0 {
		n++
	}
	return k.remove(n)
}

// remove removes the first n closed files.
func (k *IDs) remove(n int) error {
	for ; n > 0; n-- {
		if err := os.Remove(fileName(k.cfg.Dir, k.closed[0].number)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		k.closed = k.closed[1:]
	}
	return nil
}

// compact replaces the oldest files by one. It does so only if that frees at least half of their space, and
// at least the size of a whole file.
func (k *IDs) compact() error {
	last, kept := -1, 0
	noted, known := 0, 0
	for i, n := range k.known() {
		noted, known = noted+k.closed[i].ids, known+n
		if int64(noted-known) > max(int64(known), k.maxFileBytes/storedIDLen) {
			last, kept = i, known
		}
	}
	if last < 0 {
		return nil
	}
	number := k.closed[last].number
	runs := slices.DeleteFunc(k.stored.Runs(), func(r *ids.Run) bool { return r.Tag() > number })
	// Always sync this file. Otherwise a crash of the machine could lose ids that were safe on disk before.
	w, err := k.create(number, true, func(w *itemWriter) { w.runs(k.stored, runs) })
	if err != nil {
		return err
	}
	w.Close()
	k.closed[last].ids = kept
	return k.remove(last) // after a kill in between, some ids are read twice
}
