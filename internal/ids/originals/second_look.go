package originals

import (
	"context"
	"slices"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/records"
)

// An id's entry has a digest of bytes, without any header. It must not have more: a true repeat would then be a conflict wherever
// its original can't be read. So a skipped record gets a second look if its bytes differ, or if a header names its kind. That reads
// the original, and compares the two by their meaning. If the original can never be read, the digest decides.

// Likeness is the result of a second look.
type Likeness uint8

// The values of Likeness.
const (
	ByDigest     Likeness = iota // there was no reason to look, or the original can't be read
	Repeat                       // of the original that was named
	RepeatOfCopy                 // of another record with its id
	Conflict
)

// Conflicts returns the last word on a record, given that of its digest.
func (l Likeness) Conflicts(digestDiffers bool) bool {
	return l == Conflict || l == ByDigest && digestDiffers
}

// Pair is a skipped record with its original.
type Pair struct {
	Index    int       // in its batch
	Original ids.Place // for RepeatOfCopy, the look changes it to that copy
	// Earlier is the index of the original, if that is in the same batch. Otherwise it is NotInBatch.
	Earlier int

	// The look sets these.
	Likeness  Likeness
	LacksKind bool // the record is a repeat only because it has no kind header, while its original has one

	own identity.Meaning
}

// NotInBatch is a value of Pair.Earlier.
const NotInBatch = -1

// SecondLook compares the skipped records of one batch with their originals.
type SecondLook struct {
	ID      *records.Identity
	Batch   []byte
	Records []ids.Record // of Batch, under ID
	// Find is Finder.FindMeanings, with the caller's way to wait. It must fail if some originals are late.
	Find func(identity.Comparer, []Original) error
	// Copies returns the places of all known records with an id. A conflict that was put back is one. It may be nil.
	Copies func(ids.ID) []ids.Place
	// SeeksKind also looks at equal records without a kind header, to set Pair.LacksKind.
	SeeksKind bool
}

// Compare sets the results of some pairs. An error is that of Find, or of the Schema Registry.
func (l *SecondLook) Compare(ctx context.Context, pairs []Pair) error {
	comparer, err := l.ID.Comparison.Comparer()
	if err != nil {
		return err
	}
	doubtful := make([]*Pair, len(pairs))
	for n := range pairs {
		doubtful[n] = &pairs[n]
	}
	hasKind := l.ID.Comparison.HasKind()
	if hasKind {
		if err := l.readOwn(ctx, comparer.OnlyKind(), doubtful); err != nil {
			return err
		}
	}
	doubtful = slices.DeleteFunc(doubtful, func(p *Pair) bool {
		needsKind := p.own.Kind != 0 || hasKind && l.SeeksKind
		return !needsKind && !l.Records[p.Index].Differs(p.Original)
	})
	if err := l.judge(ctx, comparer, doubtful); err != nil {
		return err
	}
	return l.tryCopies(ctx, comparer, doubtful)
}

// tryCopies compares the records that may be conflicts with the other copies of their ids.
func (l *SecondLook) tryCopies(ctx context.Context, comparer identity.Comparer, pairs []*Pair) error {
	var tries, of []*Pair
	for _, p := range pairs {
		r := &l.Records[p.Index]
		if l.Copies == nil || !p.Likeness.Conflicts(r.Differs(p.Original)) {
			continue
		}
		for _, at := range l.Copies(r.ID) {
			if at.Partition != p.Original.Partition || at.Offset != p.Original.Offset {
				tries = append(tries, &Pair{Index: p.Index, Original: at, Earlier: NotInBatch, own: p.own})
				of = append(of, p)
			}
		}
	}
	if err := l.judge(ctx, comparer, tries); err != nil {
		return err
	}
	for n, try := range tries {
		if try.Likeness == Repeat {
			*of[n] = *try
			of[n].Likeness = RepeatOfCopy
		}
	}
	return nil
}

// judge reads the originals of some pairs. Their own kinds must be read.
func (l *SecondLook) judge(ctx context.Context, comparer identity.Comparer, pairs []*Pair) error {
	if len(pairs) == 0 {
		return nil
	}
	// A replay of equal bytes is the usual case, and parsing its values would take most of the time.
	if slices.ContainsFunc(pairs, func(p *Pair) bool { return !l.Records[p.Index].Equals(p.Original) }) {
		if err := l.readOwn(ctx, comparer, pairs); err != nil {
			return err
		}
	} else {
		comparer = comparer.OnlyKind()
		for _, p := range pairs {
			p.own = p.own.OnlyKind()
		}
	}
	found, err := l.originalsOf(ctx, comparer, pairs)
	if err != nil {
		return err
	}
	for n, p := range pairs {
		original := found[n]
		switch {
		case !p.own.IsKnown() || !original.IsKnown():
		case p.own.Repeats(original):
			p.Likeness, p.LacksKind = Repeat, p.own.Kind != original.Kind
		default:
			p.Likeness = Conflict
		}
	}
	return nil
}

// originalsOf returns the meaning of each pair's original, or the zero value.
func (l *SecondLook) originalsOf(ctx context.Context, comparer identity.Comparer, pairs []*Pair) ([]identity.Meaning, error) {
	stored := make([]Original, 0, len(pairs))
	var earlier []int
	for _, p := range pairs {
		if p.Earlier == NotInBatch {
			stored = append(stored, Original{Fingerprint: l.Records[p.Index].Fingerprint, Place: p.Original})
		} else {
			earlier = append(earlier, p.Earlier)
		}
	}
	if len(stored) > 0 {
		if err := l.Find(comparer, stored); err != nil {
			return nil, err
		}
	}
	inBatch, err := l.meanings(ctx, comparer, earlier)
	if err != nil {
		return nil, err
	}
	all := make([]identity.Meaning, len(pairs))
	for n, p := range pairs {
		if p.Earlier == NotInBatch {
			all[n], stored = stored[0].Meaning, stored[1:]
		} else {
			all[n], inBatch = inBatch[0], inBatch[1:]
		}
	}
	return all, nil
}

func (l *SecondLook) readOwn(ctx context.Context, comparer identity.Comparer, pairs []*Pair) error {
	indexes := make([]int, len(pairs))
	for n, p := range pairs {
		indexes[n] = p.Index
	}
	own, err := l.meanings(ctx, comparer, indexes)
	for n := range own {
		pairs[n].own = own[n]
	}
	return err
}

// meanings opens the batch only for a moment. It holds memory that other writes need, so it must not wait for Kafka.
func (l *SecondLook) meanings(ctx context.Context, comparer identity.Comparer, indexes []int) ([]identity.Meaning, error) {
	if len(indexes) == 0 {
		return nil, nil
	}
	decoded, err := records.Open(l.Batch)
	if err != nil {
		return nil, err
	}
	defer decoded.Release()
	return decoded.Meanings(ctx, l.ID, comparer, indexes)
}
