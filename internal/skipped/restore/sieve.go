package restore

import (
	"context"
	"hash/maphash"
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

// A replay leaves millions of letters, and nearly all are true repeats. The chooser takes too much memory for each. But a letter
// names its original, and if it equals that, nothing else in the topic matters.

// Portion is how many letters a caller lets wait in its sieves. They take about 10 MiB.
const Portion = 200_000

// Sieve compares unmarked letters with their originals, in portions. It reads the topic only around these.
type Sieve struct {
	// Left has the letters that are not shown to be true repeats, without those whose originals Kafka has deleted. Sift
	// sorts them.
	Left []audit.Place

	job     *Job
	waiting []sifted
}

type sifted struct {
	original, letter audit.Place
	digest           uint64
}

// NewSieve takes a job with OnlyConflicts, whose topic was opened after its letters.
func NewSieve(j *Job) *Sieve { return &Sieve{job: j} }

// Waiting returns how many letters wait for Sift.
func (s *Sieve) Waiting() int { return len(s.waiting) }

// Add takes some unmarked letters.
func (s *Sieve) Add(ctx context.Context, letters []Letter) error {
	read, err := s.job.read(ctx, recordsOf(letters))
	for i := range read {
		s.add(&letters[i], read[i])
	}
	return err
}

func (s *Sieve) add(l *Letter, m message) {
	switch {
	case s.job.isExpired(l):
	case l.FirstOffset < 0 || !m.isComparable():
		s.Left = append(s.Left, l.At)
	default:
		s.waiting = append(s.waiting, sifted{placeOfOriginal(l), l.At, exactly(m)})
	}
}

// exactly returns a digest of a message's id and compared parts, as they are written.
func exactly(m message) uint64 {
	return maphash.Comparable(seed, [...]uint64{m.compared[0], m.compared[1], m.spelling})
}

// Sift compares the letters that wait.
func (s *Sieve) Sift(ctx context.Context) error {
	slices.SortFunc(s.waiting, func(a, b sifted) int { return comparePlaces(a.original, b.original) })
	var originals stretches
	for _, one := range s.waiting {
		originals.addPlace(one.original)
	}
	isRepeat := make([]bool, len(s.waiting))
	firstFrom := func(partition int32, offset int64) int {
		i, _ := slices.BinarySearchFunc(s.waiting, audit.Place{Partition: partition, Offset: offset}, func(one sifted, at audit.Place) int {
			return comparePlaces(one.original, at)
		})
		return i
	}
	err := s.job.eachBatch(ctx, originals.of(s.job.Topic.FromStart()), func(b *audit.Batch) error {
		first, end := firstFrom(b.Partition, b.BaseOffset), firstFrom(b.Partition, b.LastOffset+1)
		if first == end || b.Aborted || b.Open {
			return nil
		}
		has, err := s.digestsOf(ctx, b) // an original may be anywhere in its batch; see Losses.See
		for i := first; i < end; i++ {
			isRepeat[i] = isRepeat[i] || has[s.waiting[i].digest]
		}
		return err
	})
	if err != nil {
		return err
	}
	for i, one := range s.waiting {
		if !isRepeat[i] {
			s.Left = append(s.Left, one.letter)
		}
	}
	s.waiting = nil
	slices.SortFunc(s.Left, comparePlaces)
	return nil
}

func (s *Sieve) digestsOf(ctx context.Context, b *audit.Batch) (map[uint64]bool, error) {
	all := make([]identity.Record, len(b.Entries))
	for i := range b.Entries {
		all[i] = b.Entries[i].Record()
	}
	read, err := s.job.read(ctx, all)
	has := make(map[uint64]bool, len(read))
	for _, m := range read {
		has[exactly(m)] = true
	}
	return has, err
}
