package sequencer

import (
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/sequence"
)

// Partition is a partition of one incarnation of a topic.
type Partition struct {
	Topic uint32 // the topic's handle
	Index int32
}

// Counter numbers the records of one partition. It exists only while the broker may have some of them,
// since clients can name any number of partitions that don't exist.
//
// A lane is parked if keys are pending in its next slot, and others may fill it. Once the log shows
// what the slot holds, the lane goes on behind it. So Oncegates that race for the same keys need no
// new producer ids.
type Counter struct {
	Use Use

	at      Partition
	next    int32 // sequence of the next record
	busy    bool  // a batch is in flight
	started bool  // a batch was stored
	parked  bool
	from    int64 // if it is parked: the batch in the slot can't lie before this offset
}

// Use is for the status page, and no decision depends on it. The lane counts Stored up. All else
// belongs to the caller.
type Use struct {
	By     uint64 // the session that has used the lane last
	Stored int    // its batches
	Keyed  bool   // the last one had records with keys
	At     uint32 // when it came
}

// Next returns the first sequence of the lane's slot.
func (l *Counter) Next() int32 { return l.next }

// Busy reports whether the lane is taken.
func (l *Counter) Busy() bool { return l.busy }

// advance records that a batch of so many records is stored.
func (l *Counter) advance(records int32) {
	l.next = sequence.Add(l.next, records)
	l.started = true
	l.Use.Stored++
}

// Counters yields the producer's lanes, in any order.
func (p *Producer) Counters(yield func(Partition, *Counter) bool) {
	for at, l := range p.counters {
		if !yield(at, l) {
			return
		}
	}
}

// Take gives a batch the lane of its partition. The producer must suit the batch's request. Take
// returns nil if another batch has the lane, or the producer is spoiled. If the lane is parked, it
// spoils the producer, so that nobody waits for it.
func (p *Producer) Take(at Partition) *Counter {
	if p.retired {
		return nil
	}
	if p.last == nil || p.last.at != at {
		if p.last = p.counters[at]; p.last == nil {
			p.last = &Counter{at: at}
			p.counters[at] = p.last
		}
	}
	l := p.last
	if p.retired = l.parked; l.parked || l.busy {
		return nil
	}
	l.busy = true
	return l
}

// Write is what was written into a lane's slot.
type Write struct {
	Records int32
	// Open is set if the client has missed the answer. Its retry may go into the slot at any time.
	Open bool
	// PendingIDs is set if keys are pending in the slot. Whoever has their records may fill it. The batch
	// in it can't lie before the offset From.
	PendingIDs bool
	From       int64
}

// End gives a lane back. fate follows from the broker's answer, and is Spoiled if there was none. If
// nothing was sent, it is SameSlot, or AfterSlotContent if keys are pending.
func (p *Producer) End(l *Counter, w Write, fate produceerr.SequenceAction) {
	switch {
	case fate == produceerr.NextSlot:
		l.busy = false
		l.advance(w.Records)
	case fate == produceerr.SameSlot && !w.Open && !w.PendingIDs:
		if l.busy = false; !l.started {
			delete(p.counters, l.at)
			p.last = nil
		}
	case fate == produceerr.AfterSlotContent && w.PendingIDs:
		l.busy, l.parked, l.from = false, true, w.From
	default:
		p.retired = true
	}
}

// Parked returns the first sequence of the slot at which a lane is parked, and the offset from which
// to look for its batch.
func (p *Producer) Parked(at Partition) (first int32, from int64, ok bool) {
	l := p.counters[at]
	if l == nil || !l.parked || p.retired {
		return 0, 0, false
	}
	return l.next, l.from, true
}

// Filled records that all in-sync replicas have a batch of so many records in a slot of the producer.
// It does nothing unless a lane is parked there.
func (p *Producer) Filled(at Partition, first, records int32) {
	if l := p.counters[at]; l != nil && l.parked && l.next == first {
		l.parked = false
		l.advance(records)
	}
}
