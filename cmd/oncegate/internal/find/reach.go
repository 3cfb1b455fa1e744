package find

import (
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/idtext"
)

type dated struct{ offset, timestamp int64 }

func newReach(t *audit.Topic) *Reach {
	names := t.Names() // of two topics for conflicts, the last gets the new ones
	return &Reach{
		Name: names[len(names)-1], Ranges: slices.Clone(t.Ranges), Compacted: t.Compacted(),
		title: t.Name, oldest: -1, first: make(map[int32]dated),
	}
}

func (r *Reach) add(e *audit.Entry) {
	if first, isKnown := r.first[e.Partition]; !isKnown || e.Offset < first.offset {
		r.first[e.Partition] = dated{e.Offset, e.Timestamp}
	}
	r.Messages++
	if e.Timestamp >= 0 && (r.oldest < 0 || e.Timestamp < r.oldest) {
		r.oldest = e.Timestamp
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
			first.timestamp = now
		}
		wholeSince = max(wholeSince, first.timestamp)
	}
	r.WholeSince = idtext.Time(wholeSince)
	for i, p := range r.Ranges {
		at := t.Locate(audit.Place{Partition: p.Partition})
		r.Ranges[i].Topic, r.Ranges[i].Partition = at.Topic, at.Partition
	}
}
