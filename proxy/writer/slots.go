package writer

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/sequence"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// A slot is the place that a stamp names in a partition. Kafka lets only one batch fill it.
//
// Ids are claimed for a slot before its batch is written, and whoever meets them may fill that slot. So a slot never
// gets other records, and its epoch is never raised. If nobody knows what a slot holds, or it stays empty, the partition
// goes on with another producer id. The writers of a connection share these ids, too, but never with plain batches. Those
// raise the epoch after an error, and the broker would then refuse a write into an older slot.

// slotsOf names a partition in every cluster.
type slotsOf struct {
	topic kafkaid.TopicID
	index int32
}

// nextSlot is a producer's next slot in a partition.
type nextSlot struct {
	first int32
	// isTaken is set from NewSlot until PassSlot. If the slot's size never becomes known, it stays set, and the partition
	// gets no more slots of this producer id.
	isTaken bool
}

// HasSlots reports whether EnsureSlots has succeeded.
func (s *Set) HasSlots() bool {
	s.conn.Lock()
	defer s.conn.Unlock()
	return s.slotProducer != nil
}

// EnsureSlots gives the set its first producer id for slots. It is like EnsureProducer.
func (s *Set) EnsureSlots(confirmed map[uint32]struct{}, lease func() (Lease, error)) error {
	p, err := s.takeProducer(&s.cfg.slotPool, confirmed, lease)
	if err != nil {
		return err
	}
	s.conn.Lock()
	defer s.conn.Unlock()
	if s.writers == nil {
		s.start()
	}
	s.slotProducer = p
	return nil
}

// NewSlot returns an empty slot that nobody else gets. It may wait for a producer id. The partition gets no other slot
// of that producer id until PassSlot is called.
func (j *Job) NewSlot() (slot core.Stamp, err error) {
	s := j.set
	for {
		s.conn.Lock()
		slot, isTaken := j.takeSlot()
		if !isTaken && s.slotLease == nil {
			s.leaseForSlots(j.To.Topic)
		}
		lease := s.slotLease
		s.conn.Unlock()
		if isTaken {
			return slot, nil
		}
		select {
		case <-j.ctx.Done():
			return slot, j.ctx.Err()
		case <-lease.done:
		}
		if lease.err != nil {
			return slot, lease.err
		}
		j.leased = lease.producer
	}
}

// keptSlotProducers is how many producer ids a writer keeps for its slots. If other Oncegates write the same ids, a job
// often needs a slot while it has not filled its last one yet.
const keptSlotProducers = 3

// takeSlot takes the next slot of one of the writer's producer ids, or else of the set's newest.
func (j *Job) takeSlot() (slot core.Stamp, ok bool) {
	s, w, at := j.set, j.writer, slotsOf{j.To.TopicID, j.To.Index}
	take := func(p *producer, isKept bool) bool {
		next := p.slots[at]
		// A topic id proves that the cluster is still the one that has stored the earlier slots.
		isUsable := next.first > 0 && isKept || p == j.leased || s.isValid(p) && len(p.slots) < maxLeft
		if !isUsable || next.isTaken || next.first >= core.MaxSequence {
			return false
		}
		p.slots[at] = nextSlot{next.first, true}
		slot = core.Stamp{ProducerID: p.ID, Epoch: p.Epoch, First: next.first}
		return true
	}
	for _, p := range w.slotProducers {
		if take(p, true) {
			return slot, true
		}
	}
	if s.slotProducer == nil || !take(s.slotProducer, false) {
		return slot, false
	}
	w.slotProducers = slices.Insert(w.slotProducers, 0, s.slotProducer)
	w.slotProducers = w.slotProducers[:min(len(w.slotProducers), keptSlotProducers)]
	return slot, true
}

// PassSlot records that a slot holds so many records. With 0, it gives back a slot from NewSlot for which nothing
// was claimed or written. It ignores the slots of other producer ids than the writer's.
func (j *Job) PassSlot(partition int32, slot core.Stamp, records int32) {
	j.set.conn.Lock()
	defer j.set.conn.Unlock()
	kept, at := j.writer.slotProducers, slotsOf{j.To.TopicID, partition}
	i := slices.IndexFunc(kept, func(p *producer) bool { return p.ID == slot.ProducerID })
	if i < 0 || kept[i].slots[at] != (nextSlot{slot.First, true}) {
		return
	}
	p := kept[i]
	p.slots[at] = nextSlot{first: sequence.Add(slot.First, records)}
	if slot.First == 0 && records > 0 {
		p.storedIn[j.To.Topic], p.checked = true, 0
	}
}

// slotLease is a request for a producer id, for which several jobs may wait.
type slotLease struct {
	done     chan struct{}
	producer *producer
	err      error
}

// leaseForSlots begins to get the set another producer id for slots. topic is the handle of one that exists.
func (s *Set) leaseForSlots(topic uint32) {
	l := &slotLease{done: make(chan struct{})}
	s.slotLease = l
	s.background(func() {
		defer close(l.done)
		l.producer, l.err = s.newProducer(func() (Lease, error) { return s.lease(topic) })
		s.conn.Lock()
		defer s.conn.Unlock()
		s.slotLease = nil
		if l.err == nil {
			s.slotProducer = l.producer
		}
	})
}

// releaseSlots puts the set's newest producer for slots into the pool. The lock is held.
func (s *Set) releaseSlots() {
	if p := s.slotProducer; p != nil && len(p.slots) < maxLeft {
		s.cfg.slotPool.put(p)
	}
	s.slotProducer = nil
}
