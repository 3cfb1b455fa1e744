package check

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/restore"
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
)

// This file compares a sample of the skipped repeats with their originals, as the status page does. It reads only around these,
// so it also works for a large topic.

// Limits of the sample.
const (
	maxSampled      = 400
	maxSampledBytes = 1 << 20
	maxStretches    = 20
	around          = 200 // the offsets that are read on each side of an original
)

// sampledRepeats has some dead letters. The older they are, the fewer are kept.
type sampledRepeats struct {
	letters []*restore.Letter
	bytes   int
}

func (s *sampledRepeats) add(l *deadletter.Letter) {
	for len(s.letters) >= maxSampled || s.bytes > maxSampledBytes {
		all := s.letters
		s.letters, s.bytes = nil, 0
		for i := 1; i < len(all); i += 2 {
			s.keep(all[i])
		}
	}
	one := &restore.Letter{Letter: *l}
	one.Record = *l.Record.Clone()
	s.keep(one)
}

func (s *sampledRepeats) keep(l *restore.Letter) {
	s.letters = append(s.letters, l)
	s.bytes += l.Record.Bytes()
}

// stretches returns the parts of a topic that have the originals of the newest letters.
func (s *sampledRepeats) stretches(whole []audit.Range) (some []audit.Range) {
	for _, l := range slices.Backward(s.letters) {
		if l.FirstPartition < 0 || int(l.FirstPartition) >= len(whole) || len(some) == maxStretches {
			continue
		}
		r, at := whole[l.FirstPartition], l.FirstOffset
		if at < 0 { // it was sent together with its original, which may still be among the newest
			at = r.End - 1
		}
		has := func(r audit.Range) bool { return r.Partition == l.FirstPartition && r.Start <= at && at < r.End }
		if has(r) && !slices.ContainsFunc(some, has) {
			r.Start, r.End = max(r.Start, at-around), min(r.End, at+around)
			some = append(some, r)
		}
	}
	return some
}

// checkSampled says in what the repeats differ. It reports whether Kafka has lost one of their originals.
func (c *checker) checkSampled(ctx context.Context, s *skipped) (hasLost bool, err error) {
	if len(s.repeats.letters) == 0 {
		return false, nil
	}
	t, err := audit.OpenTopic(ctx, c.client, s.topic, audit.Selection{})
	if err != nil {
		return false, err
	}
	losses, whole := restore.NewLosses(t, c.plan.Registry), t.Ranges
	p := pairing{by: s.rule.ID(), reader: identity.Reader{Registry: c.plan.Registry, Topic: s.topic}, waiting: make(map[string][]*restore.Letter)}
	for _, l := range s.repeats.letters {
		losses.Expect(ctx, l)
		p.expect(ctx, l)
	}
	t.Ranges = s.repeats.stretches(whole)
	for b, err := range t.Batches(ctx) {
		if err != nil {
			return false, err
		}
		losses.See(ctx, b)
		for i := range b.Entries {
			p.see(ctx, &b.Entries[i])
		}
	}
	t.Ranges = whole
	if count, marks := p.signs(); count > 0 {
		c.Note(fmt.Sprintf("of %d skipped repeats that were compared with their originals in %s, %d differ in %s", len(p.pairs), s.topic, count, fields.Some(marks)),
			notice.RepeatsDiffer.Remedy)
	}
	return slices.ContainsFunc(s.repeats.letters, func(l *restore.Letter) bool { return losses.Has(ctx, l) }), nil
}

// pairing finds the originals of some letters.
type pairing struct {
	by      *identity.Identity
	reader  identity.Reader
	waiting map[string][]*restore.Letter // by their ids
	census  fields.Census
	pairs   [][2]fields.Outline
}

func (p *pairing) expect(ctx context.Context, l *restore.Letter) {
	if id, _, _ := p.reader.Read(ctx, p.by, &l.Record); len(id) > 0 {
		p.waiting[string(id)] = append(p.waiting[string(id)], l)
	}
}

func (p *pairing) see(ctx context.Context, e *audit.Entry) {
	record := e.Record()
	id, _, _ := p.reader.Read(ctx, p.by, &record)
	id = bytes.Clone(id) // the reader uses its buffer again
	if len(id) == 0 || len(p.waiting[string(id)]) == 0 && p.census.IsFull() {
		return
	}
	original, err := fields.OutlineOf(ctx, &p.reader, &record)
	if err != nil {
		return
	}
	p.census.Add(id, original)
	var others []*restore.Letter
	for _, l := range p.waiting[string(id)] {
		if l.FirstPartition != e.Partition || l.FirstOffset >= 0 && l.FirstOffset != e.Offset {
			others = append(others, l)
		} else if repeat, err := fields.OutlineOf(ctx, &p.reader, &l.Record); err == nil {
			p.pairs = append(p.pairs, [2]fields.Outline{original, repeat})
		}
	}
	p.waiting[string(id)] = others
}

// signs returns how many repeats differ from their originals, and in what.
func (p *pairing) signs() (count int, all []string) {
	for _, pair := range p.pairs {
		if marks := p.census.Signs(pair[0], pair[1]); len(marks) > 0 {
			count++
			all = append(all, marks...)
		}
	}
	slices.Sort(all)
	return count, slices.Compact(all)
}
