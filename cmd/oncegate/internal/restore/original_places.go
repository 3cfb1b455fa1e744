package restore

import (
	"cmp"
	"context"
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
)

// originalPlaces says where the originals of some letters probably are. The zero value has none.
type originalPlaces struct {
	byOffset stretches
	byTime   []period // a letter names no offset if it was sent together with its original
}

// period is a time in which some partitions have got originals.
type period struct {
	first, last int64
	partitions  map[int32]bool
}

func (o *originalPlaces) add(l *Letter) {
	if l.FirstOffset >= 0 {
		o.byOffset.addPlace(placeOfOriginal(l))
		return
	}
	const shortGap = 600_000 // milliseconds; it keeps the questions for offsets few
	first, last := l.sent(), max(l.Time, l.Timestamp)
	i := slices.IndexFunc(o.byTime, func(p period) bool { return first-shortGap <= p.last && p.first-shortGap <= last })
	if i < 0 {
		i, o.byTime = len(o.byTime), append(o.byTime, period{first, last, make(map[int32]bool)})
	}
	p := &o.byTime[i]
	p.first, p.last, p.partitions[l.FirstPartition] = min(p.first, first), max(p.last, last), true
}

// in returns these parts of a topic.
func (o *originalPlaces) in(ctx context.Context, topic *audit.Topic) (*audit.Topic, error) {
	const around = 2000 // milliseconds; an original that is further away is not found
	all := slices.Clone(o.byOffset)
	for _, p := range o.byTime {
		from, fromErr := topic.Since(ctx, p.first-around)
		after, afterErr := topic.Since(ctx, p.last+around)
		if err := cmp.Or(fromErr, afterErr); err != nil {
			return nil, err
		}
		for _, r := range from.Before(after).Ranges {
			if p.partitions[r.Partition] {
				all.add(Span{audit.Place{Partition: r.Partition, Offset: r.Start}, r.End - 1})
			}
		}
	}
	return all.of(topic.FromStart()), nil
}
