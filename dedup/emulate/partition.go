package emulate

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/sequence"
)

// Batch identifies a batch by its producer and its sequence numbers. Last may be less than First: after
// 2147483647 comes 0.
type Batch struct {
	ProducerID  int64
	Epoch       int16
	First, Last int32
}

func (b Batch) count() int64 { return int64(sequence.Distance(b.First, b.Last)) + 1 }

// isFollowedBy reports whether a batch that begins with sequence first comes right after b.
func (b Batch) isFollowedBy(first int32) bool { return sequence.Next(b.Last) == first }

// isAfter reports whether b begins later than other. If b has a newer epoch, the first batch of
// that epoch takes the place of other.
func (b Batch) isAfter(other Batch) bool {
	if b.Epoch > other.Epoch {
		return b.First > 0
	}
	return b.Epoch == other.Epoch && sequence.After(b.First, other.First)
}

// Mark returns a 46-bit hash of the batch's producer id, epoch and first sequence. A stored batch has it
// in its fields for epoch and base sequence. Any process that knows the batch can compute it.
//
// A batch is found by its mark, since equal content proves nothing: it may be a second, equal message.
func (b Batch) Mark() (epoch int16, baseSequence int32) {
	// SplitMix64
	sum := uint64(b.ProducerID)*0x9e3779b97f4a7c15 + uint64(uint16(b.Epoch))<<32 + uint64(uint32(b.First))
	sum = (sum ^ sum>>30) * 0xbf58476d1ce4e5b9
	sum = (sum ^ sum>>27) * 0x94d049bb133111eb
	sum ^= sum >> 31
	return int16(sum >> 49), sequence.Wrap(int64(sum))
}

// Kind is what to do with a batch.
type Kind uint8

const (
	// Write: send the batch to the broker. Then call Stored or Lost, unless the broker has refused it.
	Write Kind = iota + 1
	// Search: wait until the time At. Then search the log for the verdict's Batch, from Offset on. Call
	// Found or Absent, and submit the batch again.
	Search
	// Answer: check that the log still has the verdict's Batch at Offset. If so, give the client the
	// verdict's Code; 0 means that its batch is stored there. If not, the log was truncated or the topic
	// was created again. Then call Forget, and submit the batch again.
	Answer
	// Refuse: give the client the verdict's Code.
	Refuse
)

// Error codes of the Kafka protocol.
const (
	codeNone                 = 0
	codeOutOfOrderSequence   = 45
	codeInvalidProducerEpoch = 47
)

// Verdict is the result of Submit.
type Verdict struct {
	Kind   Kind
	Batch  Batch
	Offset int64 // Search: −1 if it isn't known where to begin
	At     int64 // Search
	Code   int16 // Answer and Refuse
}

// Settle is the time between two searches that find nothing, in milliseconds. A broker may still be
// handling a request whose connection has broken, and nothing can rule that out. But the longer Oncegate
// waits, the less likely it is that the batch is stored afterwards (docs/hosted.md).
const Settle = 1000

// retained is how many batches of a producer are remembered, as by Kafka's brokers.
const retained = 5

// Partition is what is known of one partition. Its caller has one batch in flight at a time. All
// times are milliseconds on the caller's clock, which begins with the process.
type Partition struct {
	end       int64 // no later batch is stored before this offset
	opened    int64
	producers map[int64]*producer
}

// producer is what is known of a producer on a partition.
type producer struct {
	epoch    int16
	stored   []stored // the newest batches of this epoch, oldest first
	next     *Batch   // a batch that is known to be absent; while stored is empty, no batch may overtake it
	doubt    *doubt
	deferred *doubt // its search was given up while another batch was handled; it resumes with its retry
	// elsewhere is set while the log may hold batches that another process has written.
	elsewhere bool
	used      int64
}

type stored struct {
	Batch
	offset int64
}

// doubt is a batch that may be stored.
type doubt struct {
	Batch
	from     int64 // the lowest offset that it can have; −1 if that isn't known
	searched bool
	retried  bool // it is the batch that was submitted last
	// If a search begins at this time or later and finds nothing, the batch is not stored. −1 if no
	// broker has answered since.
	conclusiveAt int64
}

// Open must be called before the first batch is submitted. end is the log's end.
func (p *Partition) Open(end, now int64) { p.end, p.opened = end, now }

// Reached records where the log ends now. A search for a later batch begins there.
func (p *Partition) Reached(end int64) { p.end = end }

// Submit decides on a batch. isNew says that p has seen all that this producer has written to the
// partition.
func (p *Partition) Submit(b Batch, isNew bool, now int64) Verdict {
	w := p.producers[b.ProducerID]
	if w == nil {
		if isNew && b.First == 0 {
			return Verdict{Kind: Write}
		}
		if isNew { // the batches before it are still on their way, or were refused
			return Verdict{Kind: Refuse, Code: codeOutOfOrderSequence}
		}
		w = p.producerOf(b, now)
		w.elsewhere = true
	}
	w.used = now
	if w.doubt == nil && w.deferred != nil && w.deferred.Batch == b {
		w.doubt, w.deferred = w.deferred, nil
	}
	sameSlot := func(old stored) bool { return old.Epoch == b.Epoch && old.First == b.First }
	absent := w.next != nil && *w.next == b
	if w.doubt == nil && w.elsewhere && !absent && b.Epoch >= w.epoch && !slices.ContainsFunc(w.stored, sameSlot) {
		w.doubt = &doubt{Batch: b, from: -1, conclusiveAt: p.opened + Settle}
		if n := len(w.stored); n > 0 && w.stored[n-1].isFollowedBy(b.First) {
			w.doubt.from = w.stored[n-1].offset
		}
	}
	if d := w.doubt; d != nil {
		d.retried = d.Batch == b
		v := Verdict{Kind: Search, Batch: d.Batch, Offset: d.from}
		if d.searched {
			v.At = d.conclusiveAt
		}
		return v
	}
	if len(w.stored) == 0 {
		if w.next != nil && b.isAfter(*w.next) {
			return Verdict{Kind: Refuse, Code: codeOutOfOrderSequence}
		}
		return Verdict{Kind: Write}
	}
	for _, old := range w.stored {
		if old.Batch == b {
			return Verdict{Kind: Answer, Batch: b, Offset: old.offset, Code: codeNone}
		}
	}
	switch newest := w.stored[len(w.stored)-1]; {
	case b.Epoch == w.epoch && newest.isFollowedBy(b.First), b.Epoch > w.epoch && b.First == 0:
		return Verdict{Kind: Write}
	case b.isAfter(newest.Batch): // a gap is refused whatever the log holds now
		return Verdict{Kind: Refuse, Code: codeOutOfOrderSequence}
	case b.Epoch < w.epoch:
		return Verdict{Kind: Answer, Batch: newest.Batch, Offset: newest.offset, Code: codeInvalidProducerEpoch}
	default:
		return Verdict{Kind: Answer, Batch: newest.Batch, Offset: newest.offset, Code: codeOutOfOrderSequence}
	}
}

// producerOf returns what is known of a batch's producer. If the batch has a new epoch, that is nothing.
func (p *Partition) producerOf(b Batch, now int64) *producer {
	w := p.producers[b.ProducerID]
	if w == nil || w.epoch != b.Epoch {
		w = &producer{epoch: b.Epoch, elsewhere: w != nil && w.elsewhere}
		if p.producers == nil {
			p.producers = make(map[int64]*producer)
		}
		p.producers[b.ProducerID] = w
	}
	w.used = now
	return w
}

// Stored records that a broker has stored b at offset.
func (p *Partition) Stored(b Batch, offset, now int64) {
	p.end = offset + b.count()
	w := p.producerOf(b, now)
	// A new batch has the highest offset. If an old one has a higher offset, the topic was created again.
	w.stored = slices.DeleteFunc(w.stored, func(old stored) bool { return old.offset >= offset })
	w.store(b, offset)
}

func (w *producer) store(b Batch, offset int64) {
	w.doubt, w.deferred, w.next = nil, nil, nil
	// Retries may come in another order than the batches were stored in.
	at := len(w.stored)
	for at > 0 && w.stored[at-1].offset > offset {
		at--
	}
	w.stored = slices.Insert(w.stored, at, stored{b, offset})
	if len(w.stored) > retained {
		drop := 0
		if at == 0 { // b has to stay, or it would be looked for again and again
			drop = 1
		}
		w.stored = slices.Delete(w.stored, drop, drop+1)
	}
}

// Lost records that nobody knows whether b is stored. answered reports whether the broker has
// answered b, so that it isn't handling it any more.
func (p *Partition) Lost(b Batch, answered bool, now int64) {
	d := &doubt{Batch: b, from: p.end, conclusiveAt: -1}
	if answered {
		d.conclusiveAt = now
	}
	p.producerOf(b, now).doubt = d
}

// Found records that the log holds the batch of a Search verdict at offset. If the log's batch ends
// with another sequence, b must have that one.
func (p *Partition) Found(b Batch, offset, now int64) { p.producerOf(b, now).store(b, offset) }

// Absent records that a search for the batch of a Search verdict has found nothing. from is the
// offset after what was read, and began is when the search began. The broker may have been paused
// since then, so only the time after its response counts.
func (p *Partition) Absent(b Batch, from, began, now int64) {
	w := p.producerOf(b, now)
	d := w.doubt
	if d == nil {
		return
	}
	d.from, d.searched = from, true
	if d.conclusiveAt < 0 {
		d.conclusiveAt = now + Settle
	} else if began >= d.conclusiveAt {
		w.notStored(b)
	}
}

// notStored records that b is not in the log. If batches are missing before b, another process may still
// have written those.
func (w *producer) notStored(b Batch) {
	n := len(w.stored)
	gap := n > 0 && b.isAfter(w.stored[n-1].Batch) && !w.stored[n-1].isFollowedBy(b.First)
	w.next, w.doubt = &b, nil
	w.elsewhere = w.elsewhere && gap
}

// Interrupted records that the search for the batch of a Search verdict has ended early. It has found
// nothing before from, so the next one begins there.
func (p *Partition) Interrupted(b Batch, from int64) {
	if w := p.producers[b.ProducerID]; w != nil && w.doubt != nil {
		w.doubt.from = from
	}
}

// GiveUp ends the search for the batch of a Search verdict. The batch counts as not stored.
// If another batch was submitted, b's retry gets a Search verdict, too: the caller may want to refuse it.
func (p *Partition) GiveUp(b Batch, now int64) {
	w := p.producerOf(b, now)
	if d := w.doubt; d != nil && !d.retried {
		w.deferred = d
	}
	w.notStored(b)
}

// Forget drops what is known of b's producer. p then accepts b, or any earlier batch.
func (p *Partition) Forget(b Batch, now int64) {
	delete(p.producers, b.ProducerID)
	p.producerOf(b, now).next = &b
}

// Len returns how many producers are known.
func (p *Partition) Len() int { return len(p.producers) }

// Sweep forgets the producers that were last used before a time. It returns the highest of their
// ids, or −1.
func (p *Partition) Sweep(before int64) (highest int64) {
	highest = -1
	for id, w := range p.producers {
		if w.used < before {
			delete(p.producers, id)
			highest = max(highest, id)
		}
	}
	return highest
}
