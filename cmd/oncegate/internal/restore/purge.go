package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// This file erases decided conflicts. Kafka deletes only from the start of a log, so a purge has three steps: it moves what must
// stay to the end of its partition, reads that back, and only then deletes the start. If it ends early, some records are there
// twice, which counts like a retry. It never deletes beyond the end that it has opened, so what arrives meanwhile stays.

// Purge is what erasing would do. Writer.Purge does it.
type Purge struct {
	// These count conflicts.
	Erased int
	Open   int
	Recent int // decided, but their decisions still cover retries
	Lost   int // put back, but the topic no longer has them, although Kafka can't have deleted them

	RecentFrom, RecentUntil int64 // when the first and the last of Recent can be erased

	// These count records.
	Repeats int // that were kept, and that no decision covers
	Unknown int // neither a letter of the topic nor a decision
	Moved   int

	cuts   []cut
	erased places
}

// cut says up to where a partition is deleted.
type cut struct {
	audit.Range
	last  audit.Entry // the last record before End, without its content
	moves bool        // some records before End must stay
}

// Starts returns the present start of each log that the purge deletes from.
func (p *Purge) Starts(letters *audit.Topic) (all []audit.Address) {
	for _, c := range p.cuts {
		all = append(all, letters.Locate(audit.Place{Partition: c.Partition, Offset: c.LogStart}))
	}
	return all
}

// PlanPurge finds out what can be erased from the request's Letters. It needs ForConflicts and ReadDecisions.
func (s *Survey) PlanPurge(ctx context.Context) (*Purge, error) {
	p := &Purge{Open: s.Open(), erased: make(places)}
	erasable := make(map[ledger.Key][]audit.Place)
	putBack := make(map[ledger.Key]audit.Place) // a letter of each of these that a decision calls stored
	isRecent := make(map[ledger.Key]bool)
	err := s.eachRecord(ctx, s.req.Letters, func(e *audit.Entry) error {
		j, isKnown, err := s.letters.box.Judge(ctx, e, s.req.Now.UnixMilli())
		switch {
		case !isKnown:
			p.Unknown++
		case j.Fate == ledger.Erasable:
			erasable[j.Key] = append(erasable[j.Key], e.Place())
			if !j.IsDecision && j.Decision.Outcome == ledger.Stored {
				putBack[j.Key] = e.Place()
			}
		case j.Fate == ledger.Recent:
			isRecent[j.Key] = true
			p.RecentFrom, p.RecentUntil = min(cmp.Or(p.RecentFrom, j.Until), j.Until), max(p.RecentUntil, j.Until)
		case !j.IsFlagged && !j.IsDecision:
			p.Repeats++
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	// After a log has gone back, such a letter is the only copy again.
	err = s.ReviewSome(ctx, slices.Collect(maps.Values(putBack)), func(l *Letter, v Verdict) error {
		if v != Stored && !l.IsSettled {
			p.Lost++
			delete(erasable, l.Standing.Key)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	p.Erased, p.Recent = len(erasable), len(isRecent)
	for _, records := range erasable {
		for _, at := range records {
			p.erased[at] = true
		}
	}
	for _, r := range s.req.Letters.Ranges {
		if err := s.planCut(ctx, p, r); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// planCut cuts a partition behind its last erased record, if none before that stays. Otherwise all that stays is moved, and not
// only what is in the way, so that it keeps its order.
func (s *Survey) planCut(ctx context.Context, p *Purge, r audit.Range) error {
	if len(p.erased) == 0 {
		return nil
	}
	c, staying := cut{Range: r}, make(map[int64]bool) // by the offset of their first arrival
	var last, lastErased audit.Entry
	hasErased := false
	err := s.eachRecord(ctx, s.req.Letters.Part([]audit.Range{r}), func(e *audit.Entry) error {
		last = audit.Entry{Partition: e.Partition, Offset: e.Offset, Timestamp: e.Timestamp}
		if p.erased[e.Place()] {
			lastErased, hasErased, c.moves = last, true, len(staying) > 0
		} else {
			staying[deadletter.FirstArrival(e.Record(), arrivalOf(e)).Offset] = true
		}
		return nil
	})
	if err != nil || !hasErased {
		return err
	}
	c.last = lastErased
	if c.moves {
		c.last = last
		p.Moved += len(staying)
	}
	c.End = c.last.Offset + 1
	p.cuts = append(p.cuts, c)
	return nil
}

// eachRecord calls f for the records in a part of Letters, but for those of aborted transactions.
func (s *Survey) eachRecord(ctx context.Context, part *audit.Topic, f func(*audit.Entry) error) error {
	return s.letters.progress.eachBatch(ctx, part, func(b *audit.Batch) (err error) {
		if b.Open {
			return fmt.Errorf("another program has an open transaction in %s; run the command again when it has ended", part.Name)
		}
		for i := 0; i < len(b.Entries) && !b.Aborted && err == nil; i++ {
			err = f(&b.Entries[i])
		}
		return err
	})
}

// Purge carries a purge out. deleteBefore deletes the records of a partition that lie before an address.
func (w Writer) Purge(ctx context.Context, p *Purge, deleteBefore func(audit.Address) error) error {
	// The former topic comes last. A decision there can cover a retry in the newer one, which must not outlive it.
	for _, c := range slices.Backward(p.cuts) {
		moved, err := w.move(ctx, p, c)
		if err == nil {
			err = w.Survey.confirm(ctx, c, moved)
		}
		if err == nil {
			err = deleteBefore(w.Survey.req.Letters.Locate(audit.Place{Partition: c.Partition, Offset: c.End}))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// move writes the records again that must outlive a cut. It returns the offsets of their first arrivals.
func (w Writer) move(ctx context.Context, p *Purge, c cut) (moved map[int64]bool, err error) {
	if !c.moves {
		return nil, nil
	}
	moved = make(map[int64]bool)
	out := portions{send: w.sendToLetters}
	err = w.Survey.eachRecord(ctx, w.Survey.req.Letters.Part([]audit.Range{c.Range}), func(e *audit.Entry) error {
		record, first := deadletter.Move(e.Record(), arrivalOf(e))
		if p.erased[e.Place()] || moved[first.Offset] { // a purge that has ended early leaves second copies
			return nil
		}
		moved[first.Offset] = true
		return out.add(deadletter.Message{Record: *record.Clone(), Partition: e.Partition})
	})
	if err != nil {
		return nil, err
	}
	return moved, out.flush()
}

var errChanged = errors.New("the log has gone back, or lacks what was written again; run the command again when all brokers work")

// confirm makes sure that the log is still the one that was judged, and has the moved records beyond the cut. It reads only what
// all replicas in sync have.
func (s *Survey) confirm(ctx context.Context, c cut, moved map[int64]bool) error {
	letters, err := s.req.Letters.Reopen(ctx)
	if err != nil {
		return err
	}
	r := letters.Ranges[c.Partition]
	r.Start = c.last.Offset
	if !c.moves {
		r.End = min(r.End, c.End)
	}
	isSameLog := false
	err = s.eachRecord(ctx, letters.Part([]audit.Range{r}), func(e *audit.Entry) error {
		if e.Offset == c.last.Offset {
			isSameLog = e.Timestamp == c.last.Timestamp
		} else if first := deadletter.FirstArrival(e.Record(), arrivalOf(e)); first.Offset < c.End {
			delete(moved, first.Offset)
		}
		return nil
	})
	if err == nil && (!isSameLog || len(moved) > 0) {
		return errChanged
	}
	return err
}
