package restore

import (
	"cmp"
	"context"
	"hash/maphash"
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

// A replay leaves millions of letters, and nearly all are true repeats. The chooser takes too much memory for each. But a letter
// says where its original is, and if it equals a message there, nothing else in the topic matters.

// Portion is how many letters a caller lets wait in its sieves. They take about 10 MiB.
const Portion = 200_000

// Sieve compares unflagged letters with their originals, in portions. It reads the topic only around these.
type Sieve struct {
	// Left has the letters that are not shown to be true repeats, without those whose originals Kafka has deleted. Sift
	// sorts them.
	Left []audit.Place

	req       Request
	digests   *digester
	progress  Progress
	waiting   []sifted
	originals stretches
	// A letter names no offset if it was sent together with its original. These are their originals' partitions, and their times.
	partitions  map[int32]bool
	first, last int64
}

type sifted struct {
	letter   audit.Place
	digest   uint64
	isRepeat bool
}

// NewSieve needs a request with OnlyConflicts, whose topic was opened after its letters.
func (s *Survey) NewSieve() *Sieve { return newSieve(&digester{Request: s.req}, s.letters.progress) }

func newSieve(digests *digester, progress Progress) *Sieve {
	return &Sieve{req: digests.Request, digests: digests, progress: progress, partitions: make(map[int32]bool), first: never}
}

// Waiting returns how many letters wait for Sift.
func (s *Sieve) Waiting() int { return len(s.waiting) }

// Add takes some unflagged letters.
func (s *Sieve) Add(ctx context.Context, letters []Letter) error {
	read, err := s.digests.read(ctx, recordsOf(letters))
	for i := range read {
		s.add(&letters[i], read[i])
	}
	return err
}

func (s *Sieve) add(l *Letter, m message) {
	switch {
	case s.req.isExpired(l):
		return
	case !m.isComparable():
		s.Left = append(s.Left, l.At)
		return
	case l.FirstOffset >= 0:
		s.originals.addPlace(placeOfOriginal(l))
	default:
		s.partitions[l.FirstPartition] = true
		s.first, s.last = min(s.first, l.sent()), max(s.last, l.Time, l.Timestamp)
	}
	s.waiting = append(s.waiting, sifted{letter: l.At, digest: shortDigest(m.compared)})
}

// shortDigest saves half the memory of a message.compared.
func shortDigest(compared [2]uint64) uint64 { return maphash.Comparable(seed, compared) }

// Sift compares the letters that wait.
func (s *Sieve) Sift(ctx context.Context) error {
	if err := s.addOriginalsByTime(ctx); err != nil {
		return err
	}
	slices.SortFunc(s.waiting, func(a, b sifted) int { return cmp.Compare(a.digest, b.digest) })
	err := s.progress.eachBatch(ctx, s.originals.of(s.req.Topic.FromStart()), func(b *audit.Batch) error {
		if b.Aborted || b.Open {
			return nil
		}
		all := make([]identity.Record, len(b.Entries))
		for i := range b.Entries {
			all[i] = b.Entries[i].Record()
		}
		read, err := s.digests.read(ctx, all)
		for _, m := range read {
			s.noteStored(shortDigest(m.compared))
			s.noteStored(shortDigest(m.withoutKind))
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, one := range s.waiting {
		if !one.isRepeat {
			s.Left = append(s.Left, one.letter)
		}
	}
	s.waiting, s.originals, s.first, s.last = nil, nil, never, 0
	clear(s.partitions)
	slices.SortFunc(s.Left, audit.Place.Compare)
	return nil
}

// addOriginalsByTime adds the stretches that were written around the letters without an offset.
func (s *Sieve) addOriginalsByTime(ctx context.Context) error {
	const around = 2000 // milliseconds; an original that is further away only leaves its letter to the chooser
	if len(s.partitions) == 0 {
		return nil
	}
	from, err := s.req.Topic.Since(ctx, s.first-around)
	if err != nil {
		return err
	}
	after, err := s.req.Topic.Since(ctx, s.last+around)
	if err != nil {
		return err
	}
	for _, r := range from.Before(after).Ranges {
		if s.partitions[r.Partition] {
			s.originals.add(Span{audit.Place{Partition: r.Partition, Offset: r.Start}, r.End - 1})
		}
	}
	return nil
}

func (s *Sieve) noteStored(digest uint64) {
	i, _ := slices.BinarySearchFunc(s.waiting, digest, func(one sifted, digest uint64) int { return cmp.Compare(one.digest, digest) })
	for ; i < len(s.waiting) && s.waiting[i].digest == digest && !s.waiting[i].isRepeat; i++ {
		s.waiting[i].isRepeat = true
	}
}
