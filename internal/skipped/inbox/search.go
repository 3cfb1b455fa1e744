package inbox

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// This file finds out whether an id has an open conflict. A count is some seconds old, and another Oncegate may have acknowledged
// a conflict since. So the search also reads what the count has not.

// maxNews limits how many records that is. A topic of dead-letter= also gets all repeats.
const maxNews = 2000

var (
	errTooMuchNews = errors.New("too many were written since the last count")
	errJustDeleted = errors.New("some have just been deleted")
)

// Sought is an id as a person has typed it.
type Sought struct {
	Topic     string
	Encodings [][]byte // see idtext.Meanings
}

func (s *Sought) is(digest [sha256.Size]byte) bool {
	return slices.ContainsFunc(s.Encodings, func(id []byte) bool { return sha256.Sum256(id) == digest })
}

// Search looks for an id among a rule's letters, and adds what it meets to found. An error only explains found.HasUnread.
// status is nil if no watch knows of these letters yet, as just after a topic's first conflict.
func (l *Lister) Search(ctx context.Context, r *Rule, status *Status, id *Sought, found *ledger.Search) error {
	count := new(Count)
	if status != nil {
		count = &status.Count
		found.IsOutdated = found.IsOutdated || !status.IsCurrent()
	}
	found.HasUnlisted = found.HasUnlisted || count.Open > len(count.Listed)
	v := l.visit(r, count)
	defer v.end()
	for _, at := range count.Listed {
		if at.Topic != id.Topic {
			continue
		}
		c := v.conflictAt(ctx, at, false)
		if id.is(c.idDigest) {
			found.IsListed = true
			return nil
		}
		found.HasUnread = found.HasUnread || !c.IsRead
	}
	err := v.searchNews(ctx, id, found)
	found.IsOutdated = found.IsOutdated || err == errOtherLog
	found.HasUnread = found.HasUnread || err != nil
	return err
}

// searchNews looks at the letters and decisions that were written since the count.
func (v *visit) searchNews(ctx context.Context, id *Sought, found *ledger.Search) error {
	if err := v.begin(ctx); err != nil {
		return err
	}
	left := int64(maxNews)
	for i, log := range v.logs {
		span := ledger.Span{log.start, log.end}
		if i < len(v.count.Trails) {
			span[0] = max(log.start, v.count.Trails[i].End)
		}
		if span[0] >= span[1] {
			continue
		}
		if left -= span[1] - span[0]; left < 0 {
			return errTooMuchNews
		}
		if err := v.searchSpan(ctx, log, span, id, found); err != nil {
			return err
		}
	}
	return nil
}

// searchSpan fails if a part of the span is missing. An open letter may have been written again behind it, and then deleted.
func (v *visit) searchSpan(ctx context.Context, log letterLog, span ledger.Span, id *Sought, found *ledger.Search) error {
	next := span[0]
	err := v.letters.read(ctx, log, span, func(h *wire.BatchHeader, raw []byte) error {
		if h.BaseOffset > next {
			return errJustDeleted
		}
		next = h.BaseOffset + int64(h.LastOffsetDelta) + 1
		b, err := readBatch(log, h, raw)
		if err != nil {
			return err
		}
		defer b.release()
		for _, r := range b.mattering {
			d, _, _ := unwrap(r.Record)
			if r.offset < span[0] || d.Topic != id.Topic {
				continue
			}
			digest, err := v.rule.digestOfID(ctx, &d.Letter)
			if err != nil {
				return err
			}
			found.HasNews = found.HasNews || id.is(digest)
		}
		return nil
	})
	if err == nil && next < span[1] {
		return errJustDeleted
	}
	return err
}
