package journal

import (
	"cmp"
	"encoding/binary"
	"io"
	"os"
	"slices"

	"github.com/syndtr/goleveldb/leveldb/journal"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
)

// idsVersion is the version of the format. All integers are big-endian.
//
//	H  version byte, since when no id was forgotten early int64, the length of the bootID byte, bootID
//	C  slot, when it was claimed int64, and for each id: id 16 bytes, fingerprint uint64
//	S  slot, when it was settled int64, and for each stored id: id 16 bytes, offset int64
//
// If the time in the last file's H is 0, ids may be missing up to the end of its process.
//
// A slot has the topic's id, partition int32, producer id int64, epoch int16, first sequence int32 and the
// lowest offset int64.
//
// The following items have the same shape: a slot, an int64, and rows of 24 bytes. Releases that don't
// know them skip them.
//
//	T  a slot with only a topic, 0, and the topic's name, filled up with zeros
//	R  an empty slot, 0, and for each rule: Terms.ID uint64, its window int64, since when no id is missing int64
//	X  the slot of the next item, 0, and for each of its ids with a long sum: id 16 bytes, sum uint16, long sum 6 bytes
const idsVersion = 1

const (
	kindClaim   = 'C'
	kindSettled = 'S'
	kindTopic   = 'T'
	kindRules   = 'R'
	kindExact   = 'X'
	idLen       = 16
	rowLen      = idLen + 8
	storedIDLen = 2 * rowLen // claimed and settled
)

// itemWriter writes one file of ids. It keeps its first error for flush.
type itemWriter struct {
	*os.File
	items   *journal.Writer
	written int64
	named   map[kafkaid.TopicID]bool // the topics whose names are in the file
	b       []byte                   // the item that is being made
	err     error
}

func newItemWriter(file *os.File) *itemWriter {
	w := &itemWriter{File: file, named: make(map[kafkaid.TopicID]bool)}
	w.items = journal.NewWriter(counter{file, &w.written})
	return w
}

// begin starts an item that has rows.
func (w *itemWriter) begin(kind byte, s ids.Slot, at int64) {
	w.b = append(w.b[:0], kind)
	w.b = append(w.b, s.Topic[:]...)
	w.b = binary.BigEndian.AppendUint32(w.b, uint32(s.Partition))
	w.b = binary.BigEndian.AppendUint64(w.b, uint64(s.ProducerID))
	w.b = binary.BigEndian.AppendUint16(w.b, uint16(s.Epoch))
	w.b = binary.BigEndian.AppendUint32(w.b, uint32(s.First))
	w.b = binary.BigEndian.AppendUint64(w.b, uint64(s.From))
	w.b = binary.BigEndian.AppendUint64(w.b, uint64(at))
}

func (w *itemWriter) row(id ids.ID, number uint64) {
	w.b = binary.BigEndian.AppendUint64(w.b, id[0])
	w.b = binary.BigEndian.AppendUint64(w.b, id[1])
	w.b = binary.BigEndian.AppendUint64(w.b, number)
}

// end writes the item.
func (w *itemWriter) end() {
	if w.err != nil {
		return
	}
	item, err := w.items.Next()
	w.err = err
	if err == nil {
		_, w.err = item.Write(w.b)
	}
}

func (w *itemWriter) flush(sync bool) error {
	if w.err == nil {
		w.err = w.items.Flush()
	}
	if w.err == nil && sync {
		w.err = w.Sync()
	}
	return w.err
}

func (w *itemWriter) header(whole int64) {
	id := bootID()
	w.b = binary.BigEndian.AppendUint64(append(w.b[:0], kindHeader, idsVersion), uint64(whole))
	w.b = append(append(w.b, byte(len(id))), id...)
	w.end()
}

// clearWhole sets the time in a file's header to 0. The item keeps its length.
func clearWhole(file *os.File, sync bool) error {
	item, err := journal.NewReader(file, nil, true, true).Next()
	if err != nil {
		return err
	}
	header, err := io.ReadAll(item)
	if err != nil || len(header) < 10 || header[0] != kindHeader {
		return cmp.Or(err, errShort)
	}
	clear(header[2:10])
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	w := newItemWriter(file)
	w.b = header
	w.end()
	return w.flush(sync)
}

// rules writes the rules. failed is the time of the last failed write.
func (w *itemWriter) rules(all []*ids.Share, failed int64) {
	w.begin(kindRules, ids.Slot{}, 0)
	for _, s := range all {
		w.row(ids.ID{s.ID, uint64(s.Window)}, uint64(max(s.CompleteSince(), failed)))
	}
	w.end()
}

// name writes the name of a topic, unless the file has it. t may be nil.
func (w *itemWriter) name(t *ids.Topic) {
	if t == nil || t.Name == "" || w.named[t.ID] {
		return
	}
	w.named[t.ID] = true
	w.begin(kindTopic, ids.Slot{Topic: t.ID}, 0)
	w.b = append(append(w.b, t.Name...), make([]byte, rowLen-1-(len(t.Name)-1)%rowLen)...)
	w.end()
}

func (w *itemWriter) content(id ids.ID, sum uint16, longSum ids.LongSum) {
	if longSum != (ids.LongSum{}) {
		w.row(id, uint64(sum)<<48)
		copy(w.b[len(w.b)-len(longSum):], longSum[:])
	}
}

func (w *itemWriter) claim(c *ids.Claim, of *ids.Topic) {
	w.name(of)
	if slices.ContainsFunc(c.Records(), func(r ids.Record) bool { return r.IsExact() }) {
		w.begin(kindExact, c.Slot, 0)
		for _, r := range c.Records() {
			w.content(r.ID, r.Sum, r.LongSum)
		}
		w.end()
	}
	w.begin(kindClaim, c.Slot, c.At)
	for _, r := range c.Records() {
		w.row(r.ID, r.Fingerprint)
	}
	w.end()
}

func (w *itemWriter) settled(slot ids.Slot, of *ids.Topic, at int64, all []ids.Stored) {
	w.name(of)
	if slices.ContainsFunc(all, func(s ids.Stored) bool { return s.LongSum != ids.LongSum{} }) {
		w.begin(kindExact, slot, 0)
		for _, s := range all {
			w.content(s.ID, s.Sum, s.LongSum)
		}
		w.end()
	}
	w.begin(kindSettled, slot, at)
	for _, s := range all {
		w.row(s.ID, uint64(s.Offset))
	}
	w.end()
}

// maxCopied limits the number of ids in each item of itemWriter.runs.
const maxCopied = 1000

// runs writes stored ids, oldest first. The ids of one partition are written as if they came from one slot.
func (w *itemWriter) runs(m *ids.Memory, all []*ids.Run) {
	ids.SortRuns(all)
	var some []ids.Stored
	for _, r := range all {
		end := func() {
			w.settled(ids.Slot{Topic: r.Topic().ID, Partition: some[0].Partition}, r.Topic(), r.At(), some)
			some = some[:0]
		}
		m.Each(r, func(id ids.ID, at ids.Place) {
			if len(some) == maxCopied || len(some) > 0 && some[0].Partition != at.Partition {
				end()
			}
			some = append(some, ids.Stored{ID: id, Place: at})
		})
		end()
	}
}
