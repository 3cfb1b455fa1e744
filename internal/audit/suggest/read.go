package suggest

import (
	"context"
	"math"
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/ids/match"
)

// Options say how a sample is taken.
type Options struct {
	Records    int64 // the maximum number of records
	Memory     int64 // bytes
	Registry   *identity.Registry
	Deliveries match.Deliveries
	// Progress is called with the number of offsets to read. It returns a function that is called
	// with each batch. It may be nil.
	Progress func(offsets int64) func(*audit.Batch)
}

const (
	// readPerMemory limits the time: a sample ends after this many bytes of records for each byte of
	// memory.
	readPerMemory = 8
	// pilotOffsets are read first, to learn how large the records are.
	pilotOffsets = 100
)

// Read takes a sample from the ends of the topic's ranges, and narrows the ranges to it. Each
// partition gives the same share of its records, so that all span about the same time. That matters
// because a repeat may be in another partition than its original.
func Read(ctx context.Context, t *audit.Topic, o Options) (*Sample, error) {
	whole, total := t.Ranges, t.Total()
	offsets := min(o.Records, total)
	if offsets > pilotOffsets {
		largest := slices.MaxFunc(whole, func(a, b audit.Range) int { return int(a.End - a.Start - (b.End - b.Start)) })
		largest.Start = max(largest.Start, largest.End-pilotOffsets)
		t.Ranges = []audit.Range{largest}
		pilot := sampler{Options: o}
		pilot.Progress = nil
		if err := pilot.read(ctx, t); err != nil {
			return nil, err
		}
		if cost := pilot.cost(); cost > 0 {
			const spare = 0.9
			fit := spare * float64(o.Memory) / float64(cost) * float64(len(pilot.Rows))
			offsets = int64(max(1, min(float64(offsets), fit)))
		}
	}
	t.Ranges = slices.Clone(whole)
	for i := range t.Ranges {
		if r := &t.Ranges[i]; offsets < total {
			r.Start = r.End - int64(math.Round(float64(r.End-r.Start)*float64(offsets)/float64(total)))
		}
	}
	s := sampler{Options: o}
	if err := s.read(ctx, t); err != nil {
		return nil, err
	}
	s.Offsets = total
	return &s.Sample, nil
}

type sampler struct {
	Options
	Sample
	bytes int64 // of the records
}

// cost returns how much of the memory is spent.
func (s *sampler) cost() int64 { return max(s.Table.Memory, s.bytes/readPerMemory) }

// read reads the topic's ranges, or as much of them as the memory allows.
func (s *sampler) read(ctx context.Context, t *audit.Topic) error {
	s.Sample = Sample{Topic: t.Name, Cleanup: t.Cleanup, Ranges: slices.Clone(t.Ranges)}
	s.Table.Deliveries = s.Options.Deliveries
	progress := func(*audit.Batch) {}
	if s.Progress != nil {
		progress = s.Progress(t.Total())
	}
	for b, err := range t.Batches(ctx) {
		if err != nil {
			return err
		}
		progress(b)
		if b.Aborted || b.Open {
			s.uncommitted += len(b.Entries)
			continue
		}
		reader := identity.Reader{Registry: s.Registry, Topic: t.Name}
		for i := range b.Entries {
			e := &b.Entries[i]
			if s.cost() >= s.Options.Memory {
				s.endAt(e.Place())
				return nil
			}
			if err := s.take(ctx, &reader, e, b.Transactional); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

func (s *sampler) take(ctx context.Context, reader *identity.Reader, e *audit.Entry, transactional bool) error {
	record := e.Record()
	parts, omitted, err := reader.List(ctx, &record, identity.ForIDs)
	if err != nil {
		return err
	}
	if len(record.Value) > identity.MaxListedValue {
		s.large++
	} else if s.Registry == nil && identity.NamesSchema(&record) && (len(parts) == 0 || !isField(parts[len(parts)-1].Kind)) {
		s.opaque++
	}
	s.Add(&record, parts, omitted...)
	s.origins = append(s.origins, origin{e.Place(), e.Timestamp, transactional})
	s.bytes += int64(len(e.Key) + len(e.Value))
	for _, h := range e.Headers {
		s.bytes += int64(len(h.Key) + len(h.Value))
	}
	return nil
}

func isField(k identity.Kind) bool { return k == identity.KindJSON || k == identity.KindProtobuf }

// endAt records that the record at p, and all after it, were not read.
func (s *Sample) endAt(p audit.Place) {
	for i := range s.Ranges {
		r := &s.Ranges[i]
		switch {
		case r.Partition == p.Partition:
			r.End = p.Offset
		case r.Partition > p.Partition:
			r.End = r.Start
		}
	}
}
