package journal

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/syndtr/goleveldb/leveldb/journal"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
)

// idReader applies items to a table.
type idReader struct {
	table  *ids.Table
	stored *ids.Memory
	window int64 // Config.Window in milliseconds
	claims map[ids.Slot]*ids.Claim
	whole  int64
	boot   string
	rules  map[uint64]notedRule // by Terms.ID; nil if the last file names none
	swept  int64

	exact   map[ids.ID]ids.Record // the contents for the next item
	exactIn ids.Slot
}

// notedRule is a rule of the earlier process.
type notedRule struct{ window, whole int64 }

func (r *idReader) readFile(name string, log *zap.Logger) error {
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

// dropped logs damaged parts. An id that is missing can only cause a duplicate.
type dropped struct {
	log  *zap.Logger
	file string
}

func (d dropped) Drop(err error) {
	d.log.Info("a part of the ids in STATE_DIR can't be read; the end of a file may be cut off after a kill", zap.String("file", d.file), zap.Error(err))
}

func (r *idReader) apply(item []byte) error {
	const slotLen = 42
	number := binary.BigEndian
	if len(item) < 11 {
		return errShort
	}
	kind, b := item[0], item[1:]
	if kind == kindHeader {
		if b[0] != idsVersion {
			return errVersion{uint64(b[0]), idsVersion}
		}
		r.whole, r.boot, r.rules = int64(number.Uint64(b[1:])), string(b[10:]), nil
		return nil
	}
	if len(b) < slotLen+8 || (len(b)-slotLen-8)%rowLen != 0 {
		return errShort
	}
	slot := ids.Slot{
		Topic: kafkaid.TopicID(b), Partition: int32(number.Uint32(b[16:])), ProducerID: int64(number.Uint64(b[20:])),
		Epoch: int16(number.Uint16(b[28:])), First: int32(number.Uint32(b[30:])), From: int64(number.Uint64(b[34:])),
	}
	at, b := int64(number.Uint64(b[slotLen:])), b[slotLen+8:]
	if kind == kindTopic {
		r.meet(slot.Topic, strings.TrimRight(string(b), "\x00"))
		return nil
	}
	var rows []ids.Record // Fingerprint is the last number
	for ; len(b) > 0; b = b[rowLen:] {
		row := ids.Record{ID: ids.ID{number.Uint64(b), number.Uint64(b[8:])}, Fingerprint: number.Uint64(b[idLen:])}
		if kind == kindExact {
			row.Sum, row.LongSum = number.Uint16(b[idLen:]), ids.LongSum(b[idLen+2:])
		} else if r.exact != nil && r.exactIn == slot {
			row.Sum, row.LongSum = r.exact[row.ID].Sum, r.exact[row.ID].LongSum
		}
		rows = append(rows, row)
	}
	r.exact = nil
	r.applyRows(kind, slot, at, rows)
	return nil
}

func (r *idReader) applyRows(kind byte, slot ids.Slot, at int64, rows []ids.Record) {
	switch kind {
	case kindRules:
		r.rules = make(map[uint64]notedRule)
		for _, row := range rows {
			r.rules[row.ID[0]] = notedRule{int64(row.ID[1]), int64(row.Fingerprint)}
		}
	case kindExact:
		r.exact, r.exactIn = make(map[ids.ID]ids.Record, len(rows)), slot
		for _, row := range rows {
			r.exact[row.ID] = row
		}
	case kindClaim:
		r.meet(slot.Topic, "")
		if r.claims[slot] == nil { // a new file repeats what was pending
			r.claims[slot] = r.table.Restore(slot, at, rows)
		}
	case kindSettled:
		if c := r.claims[slot]; c != nil {
			r.table.Found(c, nil, -1)
			delete(r.claims, slot)
		}
		if at/1000 != r.swept/1000 { // ids that had expired by then must not take up memory
			r.stored.Sweep(at)
			r.swept = at
		}
		r.stored.SetTime(at)
		r.meet(slot.Topic, "")
		for _, row := range rows {
			r.stored.Add(slot.Topic, row.ID, row.At(slot.Partition, int64(row.Fingerprint)))
		}
	}
}

// meet adds a topic to the memory. Files of earlier releases have no topic names. A topic without a name may
// belong to any rule, so its ids get the longest window until a client names it. That does not apply to the
// zero topic id, which never gets a name.
func (r *idReader) meet(id kafkaid.TopicID, name string) {
	window := cmp.Or(r.window, ids.ForEver)
	if name == "" && id != kafkaid.NoTopicID {
		for _, s := range r.stored.Shares() {
			window = max(window, s.Window)
		}
	}
	r.stored.Meet(id, name, window)
}

// finish records since when the memory has all ids. complete is false if the last items may be missing.
func (r *idReader) finish(now int64, complete bool) {
	if r.whole <= 0 || !complete {
		return // the memory is complete only from its creation on
	}
	for _, s := range r.stored.Shares() {
		was, known := r.rules[s.ID]
		if r.rules == nil {
			was, known = notedRule{cmp.Or(r.window, now), r.whole}, true
		}
		if known { // older ids were forgotten, if the window was shorter
			s.SetCompleteSince(max(was.whole, now-was.window))
		}
	}
	r.stored.SetCompleteSince(r.whole)
}

// eachItem passes the items of a numbered file to apply. It skips damaged ones.
func eachItem(in *journal.Reader, apply func(item []byte) error) error {
	for {
		item, err := in.Next()
		if err == io.EOF {
			return nil
		}
		var b []byte
		if err == nil {
			b, err = io.ReadAll(item)
		}
		if err == io.ErrUnexpectedEOF {
			continue // its rest is damaged, or was never written
		}
		if err == nil {
			err = apply(b)
		}
		if err != nil {
			return err
		}
	}
}
