package filling

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/oncegate/oncegate/internal/ids/filling/refill"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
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
func (k *Kafka) IDOf(ctx context.Context, name string) (kafkaid.TopicID, error) {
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
