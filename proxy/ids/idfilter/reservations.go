package idfilter

import (
	"errors"
	"sync"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/proxy/writer/core"
	"github.com/oncegate/oncegate/upstream"
)

// This file keeps track of the slots that jobs reserve. A job reserves one before each lookup, since a shared store claims the
// new ids with that lookup. To reserve is to get a stamp; a claim then ties ids to it.

// reservations are the slots that a job has reserved.
type reservations struct {
	all       []ids.Slot
	hasUnused bool // nothing is claimed for the last one yet, so the next lookup can take it
	refused   int  // how many the job has given up, since the broker has refused their stamps
}

// jobsBySlot knows the running jobs of a connection, by the slots that they have reserved. So a job whose ids are pending in such
// a slot can wait for the other job, instead of writing there, too. The zero value is empty.
type jobsBySlot struct {
	mu     sync.Mutex
	bySlot map[ids.Slot]*job
}

func (o *jobsBySlot) add(slot ids.Slot, j *job) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.bySlot == nil {
		o.bySlot = make(map[ids.Slot]*job)
	}
	o.bySlot[slot] = j
}

func (o *jobsBySlot) remove(slots []ids.Slot) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, slot := range slots {
		delete(o.bySlot, slot)
	}
}

// of returns the running job that has reserved a slot, or nil.
func (o *jobsBySlot) of(slot ids.Slot) *job {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.bySlot[slot]
}

// reserveSlot makes sure that batch.NewSlot is an empty slot, for which the next lookup or verdict can claim the new ids. It
// keeps the last one if nothing is claimed for that yet. A slot also notes where the log has ended, so that a search for it can
// begin there.
func (j *job) reserveSlot() error {
	from, err := j.logEnd()
	if err != nil || j.slots.hasUnused {
		return err
	}
	stamp, err := j.w.NewSlot()
	if errors.Is(err, upstream.ErrNoProducerIDs) { // no slot will come, so the client's retry is forwarded unchanged
		j.ask.StopStamping(err.Error())
	}
	if err != nil {
		return err
	}
	slot := ids.Slot{Topic: j.batch.TopicID, Partition: j.w.To.Index, ProducerID: stamp.ProducerID, Epoch: stamp.Epoch, First: stamp.First, From: from}
	j.batch.NewSlot = slot
	j.slots.all, j.slots.hasUnused = append(j.slots.all, slot), true
	j.jobsBySlot.add(slot, j)
	return nil
}

func stampOf(slot ids.Slot) core.Stamp {
	return core.Stamp{ProducerID: slot.ProducerID, Epoch: slot.Epoch, First: slot.First}
}

// releaseSlots takes the job out of jobsBySlot, so that no further job waits for it. The writer gets an unused slot back
// for its next batch. Otherwise it could not go on with that producer id in the partition.
func (j *job) releaseSlots() {
	j.jobsBySlot.remove(j.slots.all)
	if j.slots.hasUnused {
		j.w.PassSlot(j.w.To.Index, stampOf(j.batch.NewSlot), 0) // it holds no records
	}
}

// olderJobWithSlot returns the older job of this connection that is about to fill the verdict's slot, or nil. This job then waits
// for it. That happens if the client has sent an id to two partitions. Only the newer job waits, so nobody waits in a circle.
func (t *jobTurn) olderJobWithSlot() *job {
	slot := t.batch.Verdict.Claim.Slot
	if slot == t.batch.NewSlot {
		return nil
	}
	if older := t.jobsBySlot.of(slot); older != nil && older.number < t.number {
		return older
	}
	return nil
}

// awaitOlderJob waits for the older job of this connection that is about to fill the verdict's slot. If that job has filled it, the
// slot's ids count as stored, which saves this job a write and a read. Afterwards the batch needs a new verdict.
func (t *jobTurn) awaitOlderJob() error {
	batch := t.batch
	if older := t.olderJobWithSlot(); older != nil { // it may have ended since the core has asked
		t.w.LeaveRound() // the jobs that began together write together, so the older one could wait for this one
		select {
		case <-older.done:
		case <-t.ctx.Done():
			return t.ctx.Err()
		}
		if filled := older.filled; filled != nil && filled.slot == batch.Verdict.Claim.Slot {
			t.cfg.IDs.SettleByRecords(batch, older.batch.RecordsForSlot(), filled.offset)
		}
	}
	const isLookupStale = false // ids that are still pending need no new lookup
	t.cfg.IDs.Lookups.NextTurn(batch, isLookupStale)
	return nil
}
