package lanes

import (
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/proxy/topics"
)

// A lane is parked if keys are pending in its next slot, and others may fill it. Once the log shows
// what the slot holds, the lane goes on behind it. So Oncegates that race for the same keys need no
// new producer ids.

// Park ends a turn as Free does, but its slot is not used again. The batch in the slot can't lie
// before the offset from.
func (t *Turn) Park(from int64) {
	if t.producer == nil {
		return
	}
	t.producer.mu.Lock()
	defer t.producer.mu.Unlock()
	t.lane.busy, t.lane.parked, t.lane.from = false, true, from
}

// Parked returns the slot at which a lane is parked, and the offset that Park was given.
func (p *Producer) Parked(at topics.Partition) (slot stamp.Slot, from int64, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.lanes[at]
	if l == nil || !l.parked || p.spoiled.Load() {
		return slot, 0, false
	}
	return stamp.Slot{ProducerID: p.id, Epoch: p.epoch, First: l.next}, l.from, true
}

// Filled records that all in-sync replicas have a batch of so many records in a slot. It does
// nothing unless a lane of the producer is parked there.
func (p *Producer) Filled(at topics.Partition, slot stamp.Slot, records int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.lanes[at]; l != nil && l.parked && slot == (stamp.Slot{ProducerID: p.id, Epoch: p.epoch, First: l.next}) {
		l.parked = false
		l.moveOn(records)
	}
}

// Spoil makes the producer stamp no more batches.
func (p *Producer) Spoil() { p.spoiled.Store(true) }
