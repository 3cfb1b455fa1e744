package find

import (
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/idtext"
)

func newReach(t *audit.Topic) *Reach {
	return &Reach{Name: t.Name, Ranges: slices.Clone(t.Ranges), Compacted: t.Compacted(), oldest: -1, first: make(map[int32]int64)}
}

func (r *Reach) add(b *audit.Batch) {
	if _, isKnown := r.first[b.Partition]; !isKnown && len(b.Entries) > 0 {
		r.first[b.Partition] = b.Entries[0].Timestamp
	}
	r.Messages += int64(len(b.Entries))
	for i := range b.Entries {
		if at := b.Entries[i].Timestamp; at >= 0 && (r.oldest < 0 || at < r.oldest) {
			r.oldest = at
		}
	}
}

// end sums up what was read. Kafka cuts each partition by itself, so the oldest message alone would promise too much.
func (r *Reach) end(t *audit.Topic, now int64) {
	r.Oldest, r.Deleted = idtext.Time(r.oldest), t.Moved()
	wholeSince := int64(-1)
	for _, p := range r.Ranges {
		r.Deleted += p.LogStart
		if p.LogStart == 0 || p.Start > p.LogStart { // nothing is missing of what was asked for
			continue
		}
		first, hasMessages := r.first[p.Partition]
		if !hasMessages {
			first = now
		}
		wholeSince = max(wholeSince, first)
	}
	r.WholeSince = idtext.Time(wholeSince)
}
