package scan

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"sort"

	"github.com/oncegate/oncegate/dedup/sequence"
	"github.com/oncegate/oncegate/internal/audit"
)

// maxUnseen limits the gaps that are remembered for one producer, epoch and
// partition.
const maxUnseen = 1 << 16

// batchHead holds what the sequence check needs of a batch.
type batchHead struct {
	producer  int64
	offset    int64
	partition int32
	base      int32
	last      int32
	epoch     int16
}

func (m *batchHead) records() int64 { return int64(sequence.Distance(m.base, m.last)) + 1 }

func (m *batchHead) sequences() *Sequences { return &Sequences{m.producer, m.epoch, m.base, m.last} }

// newHeadSpill returns a spill that sorts by partition and producer. Later epochs
// come first, so that batches of an old epoch can be compared with the start of a
// newer one.
func newHeadSpill(place spillPlace, memory int64) *spill[batchHead] {
	return &spill[batchHead]{
		spillPlace: place,
		limit:      itemsIn(memory, 32),
		size:       30,
		compare: func(a, b batchHead) int {
			return cmp.Or(
				cmp.Compare(a.partition, b.partition), cmp.Compare(a.producer, b.producer),
				cmp.Compare(b.epoch, a.epoch), cmp.Compare(a.offset, b.offset))
		},
		encode: func(b []byte, m *batchHead) {
			binary.BigEndian.PutUint64(b, uint64(m.producer))
			binary.BigEndian.PutUint64(b[8:], uint64(m.offset))
			binary.BigEndian.PutUint32(b[16:], uint32(m.partition))
			binary.BigEndian.PutUint32(b[20:], uint32(m.base))
			binary.BigEndian.PutUint32(b[24:], uint32(m.last))
			binary.BigEndian.PutUint16(b[28:], uint16(m.epoch))
		},
		decode: func(b []byte, m *batchHead) {
			*m = batchHead{
				producer:  int64(binary.BigEndian.Uint64(b)),
				offset:    int64(binary.BigEndian.Uint64(b[8:])),
				partition: int32(binary.BigEndian.Uint32(b[16:])),
				base:      int32(binary.BigEndian.Uint32(b[20:])),
				last:      int32(binary.BigEndian.Uint32(b[24:])),
				epoch:     int16(binary.BigEndian.Uint16(b[28:])),
			}
		},
	}
}

// sequenceCheck checks the batches of one producer after the other.
type sequenceCheck struct {
	found *findings
	list  *listing
	whole map[int32]bool // partitions that are read from their first record

	current batchHead // the last batch, with the producer, epoch and partition being checked
	newer   int64     // offset of the first batch of a newer epoch
	next    int64     // the next expected sequence; sequences are unwrapped to 64 bits here
	unseen  []unseen
	recent  [512]stored // to find the original of a duplicate

	batches     int   // of this epoch so far
	firstOffset int64 // of the epoch

	sessions int64 // producers × epochs × partitions
	dropped  bool  // unseen was full at least once
}

// unseen is a range of sequences that no batch has had so far.
type unseen struct {
	from, to    int64 // to is not part of it
	offset      int64 // of the batch that came after them
	beforeRange bool  // they may have been stored before the range that is read
}

type stored struct{ from, to, offset int64 }

// noOffset is higher than any offset.
const noOffset = math.MaxInt64

func (s *sequenceCheck) add(m *batchHead) {
	sameProducer := s.batches > 0 && m.partition == s.current.partition && m.producer == s.current.producer
	if !sameProducer || m.epoch != s.current.epoch {
		first := s.finish()
		if sameProducer {
			s.newer = min(s.newer, first)
		} else {
			s.newer = noOffset
		}
		s.begin(m)
		s.store(int64(m.base), m)
	} else {
		s.follow(m)
	}
	s.batches++
	s.current = *m
	if m.offset > s.newer {
		s.found.add(Finding{
			Kind:    OrderBreak,
			Place:   audit.Place{Partition: m.partition, Offset: m.offset},
			Records: m.records(),
			Range:   m.sequences(),
			Detail:  "after a newer epoch",
		})
	}
}

// begin takes the first batch of an epoch.
func (s *sequenceCheck) begin(m *batchHead) {
	s.sessions++
	s.batches, s.firstOffset = 0, m.offset
	from := int64(m.base)
	s.next = from + m.records()
	if !s.whole[m.partition] {
		s.unseen = append(s.unseen[:0], unseen{from - 1<<30, from, m.offset, true})
		return
	}
	// An epoch begins at 0 (KIP-360).
	s.unseen = append(s.unseen[:0], unseen{-1 << 30, 0, m.offset, true})
	if from > 0 {
		s.unseen = append(s.unseen, unseen{0, from, m.offset, false})
	}
}

// follow takes a further batch of the same epoch.
func (s *sequenceCheck) follow(m *batchHead) {
	// Unwrap the sequence to the value that is nearest to next.
	ahead := int64(sequence.Diff(sequence.Wrap(s.next), m.base))
	from := s.next + ahead
	to := from + m.records()
	switch {
	case ahead > 0:
		s.addGap(unseen{s.next, from, m.offset, false})
	case ahead < 0:
		s.addOverlap(m, from, min(to, s.next))
	}
	s.next = max(s.next, to)
	s.store(from, m)
}

func (s *sequenceCheck) store(from int64, m *batchHead) {
	s.recent[s.batches%len(s.recent)] = stored{from, from + m.records(), m.offset}
}

func (s *sequenceCheck) addGap(u unseen) {
	if len(s.unseen) == maxUnseen {
		s.dropped = true
		s.report(s.unseen[0])
		s.unseen = slices.Delete(s.unseen, 0, 1)
	}
	s.unseen = append(s.unseen, u)
}

// addOverlap takes sequences below the expected one. They either fill gaps, out of order, or are
// duplicates.
func (s *sequenceCheck) addOverlap(m *batchHead, from, to int64) {
	if s.list != nil {
		s.listRecords(m, from, to)
	}
	late := s.seen(from, to)
	if late > 0 {
		s.found.add(Finding{
			Kind:    OrderBreak,
			Place:   audit.Place{Partition: m.partition, Offset: m.offset},
			Records: late,
			Range:   m.sequences(),
			Detail:  "after later sequences",
		})
	}
	if late == to-from {
		return
	}
	f := Finding{
		Kind:    DuplicateBySequence,
		Place:   audit.Place{Partition: m.partition, Offset: m.offset},
		Records: to - from - late,
		Range:   m.sequences(),
	}
	for i := range min(s.batches, len(s.recent)) {
		if r := s.recent[i]; r.from < to && from < r.to && (f.First == nil || r.offset < f.First.Offset) {
			f.First = &audit.Place{Partition: m.partition, Offset: r.offset}
			f.Detail = ""
			if r.from != from || r.to != to {
				f.Detail = "the batches overlap only in part"
			}
		}
	}
	s.found.add(f)
}

// listRecords lists those of a batch's sequences that were stored before. from is its first sequence.
func (s *sequenceCheck) listRecords(m *batchHead, from, to int64) {
	earlier := slices.Clone(s.recent[:min(s.batches, len(s.recent))])
	earlier = slices.DeleteFunc(earlier, func(r stored) bool { return r.to <= from || to <= r.from })
	slices.SortStableFunc(earlier, func(a, b stored) int { return cmp.Compare(a.offset, b.offset) })
	for sequence := from; sequence < to; sequence++ {
		if i := s.firstUnseen(sequence); i < len(s.unseen) && s.unseen[i].from <= sequence {
			continue
		}
		d := Duplicate{
			Kind:      DuplicateBySequence,
			Place:     audit.Place{Partition: m.partition, Offset: m.offset + sequence - from},
			First:     audit.Place{Partition: m.partition, Offset: -1},
			FirstTime: -1,
		}
		if i := slices.IndexFunc(earlier, func(r stored) bool { return r.from <= sequence && sequence < r.to }); i >= 0 {
			d.First.Offset = earlier[i].offset + sequence - earlier[i].from
		}
		s.list.add(d)
	}
}

// firstUnseen returns the index of the first unseen range that ends after a sequence.
func (s *sequenceCheck) firstUnseen(sequence int64) int {
	return sort.Search(len(s.unseen), func(i int) bool { return s.unseen[i].to > sequence })
}

// seen removes sequences from the unseen ones and returns how many it removed.
func (s *sequenceCheck) seen(from, to int64) (n int64) {
	i := s.firstUnseen(from)
	j := i
	var rest []unseen
	for ; j < len(s.unseen) && s.unseen[j].from < to; j++ {
		u := s.unseen[j]
		n += min(u.to, to) - max(u.from, from)
		if u.from < from {
			rest = append(rest, unseen{u.from, from, u.offset, u.beforeRange})
		}
		if to < u.to {
			rest = append(rest, unseen{to, u.to, u.offset, u.beforeRange})
		}
	}
	s.unseen = slices.Replace(s.unseen, i, j, rest...)
	return n
}

// finish reports the gaps of the current epoch. It returns the offset of the
// epoch's first batch.
func (s *sequenceCheck) finish() (first int64) {
	if s.batches == 0 {
		return noOffset
	}
	for _, u := range s.unseen {
		s.report(u)
	}
	return s.firstOffset
}

func (s *sequenceCheck) report(u unseen) {
	if u.beforeRange {
		return
	}
	m := s.current
	f := Finding{Kind: Gap, Place: audit.Place{Partition: m.partition, Offset: u.offset}, Records: u.to - u.from,
		Range: &Sequences{m.producer, m.epoch, sequence.Wrap(u.from), sequence.Wrap(u.to - 1)}}
	s.found.add(f)
}
