package simulate

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// cleanerPause is the time between two runs of the log cleaner. It is far shorter than Kafka's, so that
// the cleaner often comes between a batch and its retry.
const cleanerPause = 250 * time.Millisecond

// clean compacts all partitions again and again. Each run leaves out the active segment, which has the
// records that came since the run before.
func (w *world) clean() {
	w.log.mu.Lock()
	defer w.log.mu.Unlock()
	for _, p := range w.log.partitions {
		for _, offset := range p.compact() {
			w.book.removed(position{p.index, offset})
		}
		p.active = int64(len(p.log))
	}
	if !w.clientsDone() {
		w.after(cleanerPause, w.clean)
	}
}

// compact removes the records before the active segment whose key has a later record there, and returns
// their offsets. As in Kafka, a batch keeps its offsets and sequence numbers, and an empty one stays only
// if it is the last of its producer. Tombstones stay for a day, which is longer than a run.
func (p *partition) compact() (removed []int64) {
	latest := make(map[string]int64)
	for offset, content := range p.log[:p.active] {
		latest[string(recordOf(content).Key)] = int64(offset)
	}
	var kept [][]byte
	for _, raw := range p.batches {
		h, _ := wire.PeekBatch(raw)
		if h.BaseOffset >= p.active {
			kept = append(kept, raw)
			continue
		}
		header, all := decodeRecords(raw)
		left := slices.DeleteFunc(all, func(r kmsg.Record) bool {
			offset := h.BaseOffset + int64(r.OffsetDelta)
			old := latest[string(r.Key)] > offset
			if old {
				removed = append(removed, offset)
			}
			return old
		})
		s := p.producers[h.ProducerID]
		switch {
		case len(left) == 0 && (s == nil || s.last != h.LastSequence()):
		case len(left) == int(h.RecordCount):
			kept = append(kept, raw)
		default:
			kept = append(kept, encodeRecords(header, left))
		}
	}
	p.batches = kept
	return removed
}
