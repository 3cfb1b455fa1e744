package journal

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/syndtr/goleveldb/leveldb/journal"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
)

// Keys notes on disk which keys are pending and stored, so that Oncegate still knows them after
// it was killed. Its callers must take turns.
//
// It is a row of files. A new one begins with the keys that are pending then. An old one is
// removed once all its stored keys are forgotten.
type Keys struct {
	cfg    Config
	table  *keys.Table
	stored *keys.Window
	lock   *os.File

	number  int
	file    *os.File // nil after a failure, until a new one is begun
	writer  *journal.Writer
	written int64
	pending int64 // bytes that the file began with
	most    int64 // bytes in a file, if few keys are pending
	closed  []closedFile
	refill  []keys.Stored // that the next file begins with
	scratch []byte
	failing bool
	failed  int64 // when an item could last not be written, in milliseconds
	errors  uint64
}

// closedFile is a file that is no longer written. The numbers of its stored keys are below end.
type closedFile struct {
	number int
	end    uint64
}

// keyFileBytes is the largest size of a file of a few keys. With more room for keys, files are
// larger.
const keyFileBytes = 1 << 20

// OpenKeys reads what an earlier process has noted into table, whose stored keys are in stored.
// From then on it notes what Claimed and Settled are called with. It fails if another process
// uses the directory, or a newer Oncegate has written to the STATE_DIR around it.
func OpenKeys(cfg Config, table *keys.Table, stored *keys.Window) (*Keys, error) {
	if filepath.Base(cfg.Dir) == keysDir {
		if err := checkFormats(filepath.Dir(cfg.Dir)); err != nil {
			return nil, err
		}
	}
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, err
	}
	lock, err := lockDir(cfg.Dir, "lock")
	if err != nil {
		return nil, err
	}
	k := &Keys{cfg: cfg, table: table, stored: stored, lock: lock, most: max(keyFileBytes, int64(stored.Room())*storedKeyLen/4)}
	if err := k.restore(); err != nil {
		lock.Close()
		return nil, err
	}
	return k, nil
}

// restore reads all files, and begins a new one. If there are none, the first one is begun later.
func (k *Keys) restore() error {
	numbers, err := fileNumbers(k.cfg.Dir)
	if err != nil || len(numbers) == 0 {
		return err
	}
	r := keyReader{table: k.table, stored: k.stored, window: cmp.Or(k.cfg.Window, math.MaxInt64).Milliseconds(), claims: make(map[keys.Slot]*keys.Claim)}
	for _, n := range numbers {
		if k.number > 0 {
			k.closed = append(k.closed, closedFile{k.number, k.stored.Next()})
		}
		if err := r.readFile(fileName(k.cfg.Dir, n), k.cfg.Log); err != nil {
			return err
		}
		k.number = n
	}
	k.stored.Sweep(r.at, 0)
	whole := time.Now().UnixMilli()
	if r.whole > 0 && (r.boot == bootID() || k.cfg.Fsync) {
		whole = r.whole // otherwise the last entries may be missing
		if k.stored.Dropped() > 0 {
			whole = max(whole, k.stored.Whole())
		}
	}
	k.stored.WholeSince(whole)
	if n := k.stored.Len() + k.table.Pending(); n > 0 {
		k.cfg.Log.Info("restored the keys of records from STATE_DIR", zap.Int("keys", n))
	}
	k.note(k.begin()) // the disk may be full
	return nil
}

// Empty reports whether nothing was ever noted in the directory.
func (k *Keys) Empty() bool { return k.number == 0 }

// Refill adds keys to the window of stored keys (see keys.Window.Refill), and notes them. Nothing
// may have been noted before. If the process ends meanwhile, the directory stays empty.
func (k *Keys) Refill(since int64, all []keys.Stored) error {
	k.refill = k.stored.Refill(since, all)
	return k.begin()
}

// Claimed notes the keys of a claim. If it returns before the claim's records are sent, their
// retries go into the same slot even after a restart.
func (k *Keys) Claimed(c *keys.Claim) {
	k.write(func(b []byte) []byte { return appendClaim(b, c) })
}

// Settled notes that it is known what a claim's slot holds. The keys that are stored since the
// number from in the window of stored keys are those of the slot.
func (k *Keys) Settled(c *keys.Claim, from uint64) {
	k.write(func(b []byte) []byte {
		b = appendSlot(append(b, kindSettled), c.Slot)
		b = binary.BigEndian.AppendUint64(b, uint64(time.Now().UnixMilli()))
		k.stored.Each(from, func(key keys.Key, at keys.Place) {
			b = binary.BigEndian.AppendUint64(appendKey(b, key), uint64(at.Offset))
		})
		return b
	})
}

// write adds one item. If that fails, the item is only in memory. The next one goes into a new
// file, which begins with what is pending.
func (k *Keys) write(item func([]byte) []byte) {
	err := k.put(item)
	if err == nil {
		err = k.flush()
	}
	if err == nil && k.written > k.most+2*k.pending {
		err = k.begin()
	}
	k.note(err)
}

// note records whether writing has worked.
func (k *Keys) note(err error) {
	if err != nil {
		k.errors++
		k.failed = time.Now().UnixMilli()
		if k.file != nil {
			k.file.Close()
			k.file = nil
		}
		if !k.failing {
			k.cfg.Log.Error("keys can't be written to STATE_DIR: after a restart, Oncegate may store their records again", zap.String("STATE_DIR", k.cfg.Dir), zap.Error(err))
		}
	}
	k.failing = err != nil
}

func (k *Keys) put(item func([]byte) []byte) error {
	if k.file == nil {
		if err := k.begin(); err != nil {
			return err
		}
	}
	k.scratch = item(k.scratch[:0])
	w, err := k.writer.Next()
	if err == nil {
		_, err = w.Write(k.scratch)
	}
	return err
}

func (k *Keys) flush() error {
	if err := k.writer.Flush(); err != nil {
		return err
	}
	if k.cfg.Fsync {
		return k.file.Sync()
	}
	return nil
}

// begin begins a new file with all pending keys, and removes the files that are not needed any
// more.
func (k *Keys) begin() error {
	if k.file != nil {
		k.file.Close()
		k.file = nil
	}
	if err := k.removeOld(); err != nil { // first, since the disk may be full
		return err
	}
	name := fileName(k.cfg.Dir, k.number+1)
	unfinished := name + ".new"
	file, err := os.OpenFile(unfinished, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	k.file, k.written = file, 0
	k.writer = journal.NewWriter(counter{file, &k.written})
	err = k.writeBeginning()
	if err == nil {
		err = os.Rename(unfinished, name)
	}
	if err != nil { // the disk may be full, and there will be many attempts
		file.Close()
		k.file = nil
		return errors.Join(err, os.Remove(unfinished))
	}
	if k.number > 0 {
		k.closed = append(k.closed, closedFile{k.number, k.stored.Next()})
	}
	k.number++
	k.pending, k.refill = k.written, nil
	return k.removeOld()
}

// removeOld removes the closed files whose stored keys are all forgotten.
func (k *Keys) removeOld() error {
	for len(k.closed) > 0 && k.closed[0].end <= k.stored.Oldest() {
		if err := os.Remove(fileName(k.cfg.Dir, k.closed[0].number)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		k.closed = k.closed[1:]
	}
	return nil
}

// writeBeginning writes the header and all pending keys.
func (k *Keys) writeBeginning() error {
	if err := k.put(func(b []byte) []byte {
		id := bootID()
		b = binary.BigEndian.AppendUint64(append(b, kindHeader, keysVersion), uint64(max(k.stored.Whole(), k.failed)))
		return append(append(b, byte(len(id))), id...)
	}); err != nil {
		return err
	}
	for _, c := range k.table.Claims() {
		if err := k.put(func(b []byte) []byte { return appendClaim(b, c) }); err != nil {
			return err
		}
	}
	for rest := k.refill; len(rest) > 0; {
		n := 1
		for n < min(len(rest), mostRefilled) && rest[n].Partition == rest[0].Partition && rest[n].At < rest[0].At+1000 {
			n++
		}
		if err := k.put(func(b []byte) []byte { return appendStored(b, rest[:n]) }); err != nil {
			return err
		}
		rest = rest[n:]
	}
	return k.flush()
}

// mostRefilled is how many keys an item holds at most that were not stored at once.
const mostRefilled = 1000

// appendStored adds keys of one partition as if they had been in one slot.
func appendStored(b []byte, all []keys.Stored) []byte {
	b = appendSlot(append(b, kindSettled), keys.Slot{Partition: all[0].Partition})
	b = binary.BigEndian.AppendUint64(b, uint64(all[0].At))
	for _, s := range all {
		b = binary.BigEndian.AppendUint64(appendKey(b, s.Key), uint64(s.Offset))
	}
	return b
}

// Errors returns how often writing has failed.
func (k *Keys) Errors() uint64 { return k.errors }

// Close closes the file. It can be opened again.
func (k *Keys) Close() error {
	if k.file != nil {
		k.file.Close()
	}
	if err := k.lock.Close(); err != nil {
		return fmt.Errorf("closing the keys in %s: %w", filepath.Clean(k.cfg.Dir), err)
	}
	return nil
}

// keysVersion is the version of the format. All integers are big-endian.
//
//	H  version byte, since when no key was forgotten early int64, the length of the bootID byte, bootID
//	C  slot, when it was claimed int64, and for each key: key 16 bytes, mark uint64
//	S  slot, when it was settled int64, and for each stored key: key 16 bytes, offset int64
//
// A slot has the topic's id, partition int32, producer id int64, epoch int16, first sequence int32 and the
// lowest offset int64.
const keysVersion = 1

const (
	kindClaim    = 'C'
	kindSettled  = 'S'
	keyLen       = 16
	storedKeyLen = 2 * (keyLen + 8) // claimed and settled
)

func appendKey(b []byte, key keys.Key) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, key[0]), key[1])
}

func appendSlot(b []byte, s keys.Slot) []byte {
	b = binary.BigEndian.AppendUint32(append(b, s.Topic[:]...), uint32(s.Partition))
	b = binary.BigEndian.AppendUint64(b, uint64(s.ProducerID))
	b = binary.BigEndian.AppendUint16(b, uint16(s.Epoch))
	b = binary.BigEndian.AppendUint32(b, uint32(s.First))
	return binary.BigEndian.AppendUint64(b, uint64(s.From))
}

func appendClaim(b []byte, c *keys.Claim) []byte {
	b = binary.BigEndian.AppendUint64(appendSlot(append(b, kindClaim), c.Slot), uint64(c.At))
	for _, r := range c.Records() {
		b = binary.BigEndian.AppendUint64(appendKey(b, r.Key), r.Mark)
	}
	return b
}

// keyReader applies items to a table.
type keyReader struct {
	table  *keys.Table
	stored *keys.Window
	window int64 // Config.Window in milliseconds
	claims map[keys.Slot]*keys.Claim
	whole  int64
	boot   string
	at     int64 // the time of the last item
}

func (r *keyReader) readFile(name string, log *zap.Logger) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := eachItem(journal.NewReader(f, dropped{log, name}, false, true), r.apply); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// dropped logs damaged parts. A key that is missing can only cause a duplicate.
type dropped struct {
	log  *zap.Logger
	file string
}

func (d dropped) Drop(err error) {
	d.log.Info("a part of the keys in STATE_DIR can't be read; the end of a file may be cut off after a kill", zap.String("file", d.file), zap.Error(err))
}

func (r *keyReader) apply(item []byte) error {
	const slotLen = 42
	number := binary.BigEndian
	if len(item) < 11 {
		return errShort
	}
	kind, b := item[0], item[1:]
	if kind == kindHeader {
		if b[0] != keysVersion {
			return errVersion{uint64(b[0]), keysVersion}
		}
		r.whole, r.boot = int64(number.Uint64(b[1:])), string(b[10:])
		return nil
	}
	if len(b) < slotLen+8 || (len(b)-slotLen-8)%(keyLen+8) != 0 {
		return errShort
	}
	slot := keys.Slot{
		Topic: [16]byte(b), Partition: int32(number.Uint32(b[16:])), ProducerID: int64(number.Uint64(b[20:])),
		Epoch: int16(number.Uint16(b[28:])), First: int32(number.Uint32(b[30:])), From: int64(number.Uint64(b[34:])),
	}
	at := int64(number.Uint64(b[slotLen:]))
	var records []keys.Record
	for b = b[slotLen+8:]; len(b) > 0; b = b[keyLen+8:] {
		records = append(records, keys.Record{Key: keys.Key{number.Uint64(b), number.Uint64(b[8:])}, Mark: number.Uint64(b[keyLen:])})
	}
	switch kind {
	case kindClaim:
		if r.claims[slot] == nil { // a new file repeats what was pending
			r.claims[slot] = r.table.Restore(slot, at, records)
		}
	case kindSettled:
		if c := r.claims[slot]; c != nil {
			r.table.Found(c, nil, -1)
			delete(r.claims, slot)
		}
		if at/1000 > r.at/1000 { // the window notes times; one for each second is enough
			r.stored.Sweep(r.at, 0)         // the keys so far must not get the new time
			r.stored.Sweep(at, at-r.window) // keys that were over by then must not fill the room
		}
		for _, stored := range records {
			r.stored.Add(stored.Key, keys.Place{Partition: slot.Partition, Offset: int64(stored.Mark)})
		}
		r.at = at
	}
	return nil
}
