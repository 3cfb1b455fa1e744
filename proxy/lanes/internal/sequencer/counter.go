package sequencer

import (
	"github.com/oncegate/oncegate/internal/kafka/produceerr"
	"github.com/oncegate/oncegate/internal/kafka/sequence"
)

// Partition is a partition of one incarnation of a topic.
type Partition struct {
	Topic uint32 // the topic's handle
	Index int32
}

// Counter holds a producer's next sequence number in one partition. It exists only while the broker may have
// records of that producer there, since clients can name any number of partitions that don't exist.
//
// A counter is parked while ids are pending in its next slot, since other writers may fill that slot. Once the
// log shows what the slot holds, the counter continues after it. So Oncegates that race for the same ids need
// no new producer ids.
type Counter struct {
	Use Use

	at      Partition
	next    int32 // the sequence number of the next record
	busy    bool  // a batch is in flight
	started bool  // a batch was stored
	left    bool  // its next sequence number will never be known
	parked  bool
	from    int64 // while parked, the lowest offset that the slot's batch can have
}

// Use is for the status page, and no decision depends on it. The counter increases Stored. The caller sets the
// other fields.
type Use struct {
	By     uint64 // the session that has used the counter last
	Stored int    // how many of that session's batches are stored
	Keyed  bool   // the last batch had ids
	At     uint32 // when the last batch came
}

// Next returns the first sequence number of the counter's next slot.
func (c *Counter) Next() int32 { return c.next }

// Busy reports whether a batch has reserved the counter's next slot.
func (c *Counter) Busy() bool { return c.busy }

// advance records that a batch with this number of records is stored.
func (c *Counter) advance(records int32) {
	c.next = sequence.Add(c.next, records)
	c.started = true
	c.Use.Stored++
}

// Counters yields the producer's counters, in any order.
func (p *Producer) Counters(yield func(Partition, *Counter) bool) {
	for at, c := range p.counters {
		if !yield(at, c) {
			return
		}
	}
}

// Take reserves the counter of a partition for one batch. The caller must have checked Suits. Take returns nil
// if another batch has the counter, or if the producer is retired. If the counter is parked, or the producer has left
// the partition, Take retires the producer and returns nil, so that nobody waits for it.
func (p *Producer) Take(at Partition) *Counter {
	if p.retired {
		return nil
	}
	if p.last == nil || p.last.at != at {
		p.last = p.counters[at]
		if p.last == nil {
			p.last = &Counter{at: at}
			p.counters[at] = p.last
		}
	}
	c := p.last
	if c.parked || c.left {
		p.retired = true
		return nil
	}
	if c.busy {
		return nil
	}
	c.busy = true
	return c
}

// Write describes what was written into a counter's slot.
type Write struct {
	Records int32
	// Open is set if the client has missed the response. Its retry may go into the slot at any time.
	Open bool
	// PendingIDs is set if ids are pending in the slot. Any writer that has their records may fill it. From is
	// then the lowest offset that the slot's batch can have.
	PendingIDs bool
	From       int64
}

// End ends the reservation that Take has made. action follows from the broker's response, and is
// RetireProducerID if there was none. If nothing was sent, action is SameSlot, or AfterSlotContent if ids are
// pending.
func (p *Producer) End(c *Counter, w Write, action produceerr.SequenceAction) {
	switch {
	case action == produceerr.NextSlot:
		c.busy = false
		c.advance(w.Records)
	case action == produceerr.SameSlot && !w.Open && !w.PendingIDs:
		c.busy = false
		if !c.started {
			delete(p.counters, c.at)
			p.last = nil
		}
	case action == produceerr.AfterSlotContent && w.PendingIDs:
		c.busy, c.parked, c.from = false, true, w.From
	case action == produceerr.LeavePartition:
		c.busy, c.left = false, true
	default:
		p.retired = true
	}
}

// Parked returns the first sequence number of the slot at which a counter is parked. from is the lowest offset
// that the slot's batch can have.
func (p *Producer) Parked(at Partition) (first int32, from int64, ok bool) {
	c := p.counters[at]
	if c == nil || !c.parked || p.retired {
		return 0, 0, false
	}
	return c.next, c.from, true
}

// Filled records that a slot holds a batch with this number of records, on all in-sync replicas. It does
// nothing unless the partition's counter is parked at that slot.
func (p *Producer) Filled(at Partition, first, records int32) {
	if c := p.counters[at]; c != nil && c.parked && c.next == first {
		c.parked = false
		c.advance(records)
	}
}
