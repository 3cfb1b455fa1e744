package filling

import (
	"cmp"
	"context"
	"slices"

	"github.com/oncegate/oncegate/internal/ids/filling/refill"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
)

// This file finds out whether the ids of a gap are lost, so that writes must wait for them.

// explainGap asks the store why ids are missing, unless that is known. Before Kafka has named the partitions, the first one
// can only show that nothing is lost. Then the writes after an upgrade need not wait for a slow Kafka.
func (r *round) explainGap(ctx context.Context) error {
	var needsCause bool
	r.update(func() { needsCause = r.gap.NeedsCause() })
	if !needsCause {
		return nil
	}
	cause, err := r.index.Cause(ctx, max(1, len(r.partitions)))
	if err == nil && (len(r.partitions) > 0 || cause == refill.NeverKnown) {
		r.update(func() {
			r.holds() // that question may have been the first to meet a master, which must not look like a loss afterwards
			r.gap.Explain(r.epoch, cause)
		})
	}
	return err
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
