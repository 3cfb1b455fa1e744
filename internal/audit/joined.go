package audit

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
)

// Topics can be joined, and are then read like one. Their partitions are numbered through, so no code can take the offsets of one
// for those of another. People get the real numbers from Locate.

// member is one of the joined topics. It is only copied, and never read itself.
type member struct {
	*Topic
	first int32 // the number that its partition 0 has
}

// Join returns some whole topics as one, in their order.
func Join(all ...*Topic) *Topic {
	joined := &Topic{moved: new(atomic.Int64)}
	var names []string
	for _, t := range all {
		m := member{t.Part(t.Ranges), int32(len(joined.Ranges))}
		m.moved = joined.moved
		for _, r := range t.Ranges {
			r.Partition += m.first
			joined.Ranges = append(joined.Ranges, r)
		}
		joined.members, names = append(joined.members, m), append(names, t.Name)
		if joined.Cleanup == "" || t.Compacted() {
			joined.Cleanup = t.Cleanup
		}
	}
	joined.Name = strings.Join(names, " and ")
	return joined
}

// Names returns the name of the topic, or those of the joined ones.
func (t *Topic) Names() (names []string) {
	if t.members == nil {
		return []string{t.Name}
	}
	for _, m := range t.members {
		names = append(names, m.Name)
	}
	return names
}

// Address is a Place as Kafka knows it. Topic is empty unless the record is in one of some joined topics.
type Address struct {
	Place
	Topic string `json:"topic,omitempty"`
}

func (a Address) String() string {
	if a.Topic == "" {
		return a.Place.String()
	}
	return a.Place.String() + " in " + a.Topic
}

// Locate returns the address of a place. t may be nil.
func (t *Topic) Locate(at Place) Address {
	if t == nil || t.members == nil {
		return Address{Place: at}
	}
	m := t.memberOf(at.Partition)
	return Address{Place{at.Partition - m.first, at.Offset}, m.Name}
}

func (t *Topic) memberOf(partition int32) member {
	for _, m := range slices.Backward(t.members) {
		if m.first <= partition {
			return m
		}
	}
	return t.members[0]
}

// partOf returns the part of a member that a range of the joined topics names.
func (t *Topic) partOf(r Range) *Topic {
	m := t.memberOf(r.Partition)
	r.Partition -= m.first
	return m.Part([]Range{r})
}

func (t *Topic) readJoined(ctx context.Context, r Range, yield func(*Batch, error) bool) bool {
	part := t.partOf(r)
	return part.readRange(ctx, part.Ranges[0], func(b *Batch, err error) bool {
		if b != nil {
			b.Partition = r.Partition
			for i := range b.Entries {
				b.Entries[i].Partition = r.Partition
			}
		}
		return yield(b, err)
	})
}

func (t *Topic) joinedSince(ctx context.Context, millis int64) (*Topic, error) {
	since := t.FromStart()
	for i, r := range since.Ranges {
		part, err := t.partOf(r).Since(ctx, millis)
		if err != nil {
			return since, err
		}
		since.Ranges[i].Start = part.Ranges[0].Start
	}
	return since, nil
}

func (t *Topic) reopenJoined(ctx context.Context) (*Topic, error) {
	var all []*Topic
	for _, m := range t.members {
		again, err := m.Reopen(ctx)
		if err != nil {
			return nil, err
		}
		if len(again.Ranges) != len(m.Ranges) { // the places that the caller has would then name other records
			return nil, fmt.Errorf("the partitions of %s have changed; run the command again", m.Name)
		}
		all = append(all, again)
	}
	return Join(all...), nil
}
