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
	originals originalPlaces
}

type sifted struct {
	letter   audit.Place
	digest   uint64
	isRepeat bool
}

// NewSieve needs a request with OnlyConflicts, whose topic was opened after its letters.
func (s *Survey) NewSieve() *Sieve { return newSieve(&digester{Request: s.req}, s.letters.progress) }

func newSieve(digests *digester, progress Progress) *Sieve {
	return &Sieve{req: digests.Request, digests: digests, progress: progress}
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
	}
	s.originals.add(l)
	s.waiting = append(s.waiting, sifted{letter: l.At, digest: shortDigest(m.compared)})
}

// shortDigest saves half the memory of a message.compared.
func shortDigest(compared [2]uint64) uint64 { return maphash.Comparable(seed, compared) }

// Sift compares the letters that wait.
func (s *Sieve) Sift(ctx context.Context) error {
	originals, err := s.originals.in(ctx, s.req.Topic)
	if err != nil {
		return err
	}
	slices.SortFunc(s.waiting, func(a, b sifted) int { return cmp.Compare(a.digest, b.digest) })
	err = s.progress.eachBatch(ctx, originals, func(b *audit.Batch) error {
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
	s.waiting, s.originals = nil, originalPlaces{}
	slices.SortFunc(s.Left, audit.Place.Compare)
	return nil
}

func (s *Sieve) noteStored(digest uint64) {
	i, _ := slices.BinarySearchFunc(s.waiting, digest, func(one sifted, digest uint64) int { return cmp.Compare(one.digest, digest) })
	for ; i < len(s.waiting) && s.waiting[i].digest == digest && !s.waiting[i].isRepeat; i++ {
		s.waiting[i].isRepeat = true
	}
}
