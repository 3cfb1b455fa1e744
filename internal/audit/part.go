package audit

import (
	"context"
	"maps"
)

// Part returns the same topic, of which only some ranges are read. They must be changed copies of its own, with no later ends.
// A partition may have several. Moved counts for both.
func (t *Topic) Part(ranges []Range) *Topic {
	part := *t
	part.Ranges, part.leaders = ranges, maps.Clone(t.leaders)
	return &part
}

// FromStart returns the same topic with the same ends, but from the start of each log.
func (t *Topic) FromStart() *Topic {
	var whole []Range
	for _, r := range t.Ranges {
		r.Start = r.LogStart
		whole = append(whole, r)
	}
	return t.Part(whole)
}

// Since returns the topic from a time on, in milliseconds. All earlier offsets have earlier timestamps, or none. It may begin before
// the topic's own ranges.
func (t *Topic) Since(ctx context.Context, millis int64) (*Topic, error) {
	if t.members != nil {
		return t.joinedSince(ctx, millis)
	}
	since := t.FromStart()
	if millis <= 0 || since.Total() == 0 { // Kafka gives a meaning of their own to negative times
		return since, nil
	}
	var offsets map[int32]int64
	err := since.awaitElection(ctx, func() error {
		// Kafka searches only below the high watermark, while the topic may be read beyond that.
		searched, err := since.offsets(ctx, highWatermark)
		if err == nil {
			offsets, err = since.offsetsAt(ctx, millis, searched)
		}
		return err
	})
	for i, r := range since.Ranges {
		since.Ranges[i].Start = min(max(r.Start, offsets[r.Partition]), r.End)
	}
	return since, err
}

// Before returns what the topic has before a part with the same partitions.
func (t *Topic) Before(part *Topic) *Topic {
	var before []Range
	for i, r := range t.Ranges {
		r.End = max(r.Start, part.Ranges[i].Start)
		before = append(before, r)
	}
	return t.Part(before)
}
