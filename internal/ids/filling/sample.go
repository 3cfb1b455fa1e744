package filling

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/oncegate/oncegate/internal/ids/filling/refill"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// A topic that is not filled may have ids that its rule does not know. A few records show that: the oldest of its window, if the
// rule or the store is new, and the newest, if the rule has only observed for a while.

// How much a sample reads.
const (
	sampledPartitions = 8
	sampledRecords    = 50 // at each end of a partition's window
)

// Sample is a part of a topic's window.
type Sample struct {
	IDs         []refill.ID
	IsHidden    bool // the window has records, but they may not be read
	IsCompacted bool
}

// IDOf returns the id of a topic. It is zero if there is no such topic.
func (k *Kafka) IDOf(ctx context.Context, name string) ([16]byte, error) {
	all, err := k.once().topics(ctx, name)
	return all[name], err
}

// Sample reads a few ids of a topic's window.
func (k *Kafka) Sample(ctx context.Context, t *Topic) (s Sample, err error) {
	all, err := k.once().partitions(ctx, t, false)
	if err != nil {
		return s, err
	}
	// Clocks differ, so the very oldest ids may have expired with good reason.
	learner := refill.Learner{Window: t.Window - t.Window/50}
	k.once().findOffsets(ctx, t, all, now()-learner.Window, func(*partition) bool { return true })
	if err := firstError(all); err != nil {
		return s, err
	}
	all = slices.DeleteFunc(all, func(p partition) bool { return p.start == p.end })
	for _, p := range all[:min(len(all), sampledPartitions)] {
		c := refill.Chunk{Partition: p.index}
		err := k.once().at(ctx, t.Name, p.leader, func(log *kafkalog.Reader) error {
			log.Index = p.index
			middle := min(p.start+sampledRecords, p.end)
			if err := t.sample(ctx, log, &learner, &c, p.start, middle); err != nil || middle == p.end {
				return err
			}
			return t.sample(ctx, log, &learner, &c, max(middle, p.end-sampledRecords), p.end)
		})
		if s.IsHidden = isDenied(err); err != nil && !s.IsHidden {
			return s, err
		}
		s.IDs = append(s.IDs, c.IDs...)
	}
	if len(all) > 0 {
		s.IsCompacted, _, _ = k.once().compacts(ctx, t.Name) // it only chooses the advice
	}
	return s, nil
}

// longLag is the number of unread records from which a sample of them is quicker than their reading.
const longLag = 10 * chunkSize

// excuseLag lets writes go on if the bookmarks are only behind, as after a time with a release that does not fill, or under a read
// quota. A store loses its newest entries, and then says so once an Oncegate notices. So two samples show that it has not gone back.
func (r *round) excuseLag(ctx context.Context, behind []*partition, bookmarks []int64) {
	lag := func(p *partition) int64 { return p.end - bookmarks[p.index] }
	p := slices.MaxFunc(behind, func(a, b *partition) int { return cmp.Compare(lag(a), lag(b)) })
	var isDue bool
	r.update(func() { isDue = r.gap.IsUnsure() && r.total >= longLag && !r.hasSampled })
	if !isDue {
		return
	}
	r.hasSampled = true
	learner := refill.Learner{Window: r.Window - r.Window/50}
	var oldest, newest refill.Chunk
	err := r.kafka().at(ctx, r.Name, p.leader, func(log *kafkalog.Reader) error {
		log.Index = p.index
		from := bookmarks[p.index]
		if err := r.sample(ctx, log, &learner, &oldest, from, min(from+sampledRecords, p.end)); err != nil {
			return err
		}
		return r.sample(ctx, log, &learner, &newest, max(from, p.end-sampledRecords), p.end)
	})
	if err != nil || len(newest.IDs) == 0 { // the reading reports the error
		return
	}
	if len(oldest.IDs) == 0 { // the bookmark lies before the window
		oldest.IDs = append(oldest.IDs, newest.IDs[0])
		oldest.IDs[0].At = now() - r.Window
	}
	if hasKept, _ := r.index.HasKept(ctx, append(oldest.IDs, newest.IDs...)); hasKept {
		r.update(func() { r.gap.Excuse(r.epoch) })
	}
}

// sample adds the ids between two offsets to a chunk, as far as one Fetch brings them.
func (t *Topic) sample(ctx context.Context, log *kafkalog.Reader, l *refill.Learner, c *refill.Chunk, from, to int64) error {
	var failure error
	_, err := log.ReadUpTo(ctx, from, to, 1, func(h *wire.BatchHeader, batch []byte) {
		if h.BaseOffset >= to || failure != nil {
			return
		}
		all, _, err := t.recordsOf(ctx, h, batch)
		if !errors.Is(err, errUnreadable) {
			failure = err
		}
		for i := range all {
			if r := &all[i]; r.End > from && r.Offset < to {
				l.Add(c, r, now())
			}
		}
	})
	return cmp.Or(failure, err)
}
