package idtable

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/dedup/replay"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/store/redisstore"
)

// This file keeps the barriers in both stores. Without its barrier, a skipped repeat could leave a record key with the wrong last
// value. A change is an opening, before an old record is written, or a closing, which gives its offset. A barrier is live until a
// value with a new id follows its old records. Table.barriers has this process's newest changes. "The lock" is Table.mu.

// barrierName names a barrier in Table.barriers.
type barrierName struct {
	recordKey uint64
	partition int32
	topic     kafkaid.TopicID
}

func (b *Batch) barrierName(recordKey uint64) barrierName {
	return barrierName{recordKey, b.Identity.Partition, b.TopicID}
}

// changeBarriers applies some openings or some closings in the batch's partition, in this process and in the store. It also marks
// the topic as one with old records, so that its later batches look for barriers. The lock is held.
func (table *Table) changeBarriers(b *Batch, all []replay.Change) {
	if len(all) == 0 {
		return
	}
	table.topicsWithOldRecords.Store(b.TopicID, nil)
	for _, c := range all {
		own, _ := table.barriers.Get(b.barrierName(c.RecordKey))
		table.barriers.Put(b.barrierName(c.RecordKey), own.With(c))
	}
	table.lastValues.saveBarriers(b, all)
}

// AwaitOpenings waits until a shared store has the barriers that the batch has opened, or is down. Call it before the client gets
// its success. Otherwise the client's next repeat could reach another Oncegate first, and be skipped wrongly.
func (b *Batch) AwaitOpenings() {
	for _, sent := range b.openings {
		<-sent
	}
	b.openings = nil
}

// The memory store keeps a barrier as an entry among the ids, under a made-up id. So it is forgotten after the ids that it
// concerns. The entry's offset is the barrier's end. If an idempotent producer has opened it, a second entry has that sequence
// number as its offset. A letter in the made-up id tells the kinds of entries apart. An opening is only written to the journal.

const (
	openEnd       = 1<<47 - 1 // the offset that marks a saved barrier as open
	unknownOpener = 1         // Barrier.Open if no batch of this process has opened it, as after a restart
)

// id returns the made-up id of the entry that holds the barrier's end.
func (n barrierName) id() ids.ID { return ids.ID{n.recordKey, 'O'<<56 | uint64(uint32(n.partition))} }

// idOf returns the made-up id of the entry that holds the sequence number with which a producer has opened the barrier.
func (n barrierName) idOf(by replay.Stamp) ids.ID {
	const odd = 0x9e3779b97f4a7c15
	return ids.ID{n.recordKey + uint64(by.ProducerID+1)*odd, 'B'<<56 | uint64(uint16(by.Epoch))<<32 | uint64(uint32(n.partition))}
}

// unresolvedID returns the made-up id of the entry that marks an id as unresolved.
func unresolvedID(id replay.ShortID) ids.ID { return ids.ID{uint64(id), 'U' << 56} }

// restoreBarriers searches the loaded journal for barriers and unresolved ids. It marks their topics as having old records, and
// gives the unresolved ids to the core. Otherwise repeats that need a replay would be skipped after a restart.
func (m *memoryStore) restoreBarriers() {
	for _, run := range m.table.enforced.Runs() {
		m.table.enforced.Each(run, func(id ids.ID, at ids.Place) {
			// id[0] is a made-up id's record key or short id. The kind whose id can be rebuilt from it is the entry's kind.
			switch short := replay.ShortID(id[0]); id {
			case unresolvedID(short):
				m.table.replays.NoteUnresolved(short)
				fallthrough
			case barrierName{recordKey: id[0], partition: at.Partition}.id():
				m.table.topicsWithOldRecords.Store(run.Topic().ID, nil)
			}
		})
	}
}

// readBarriers does nothing, since the memory has all its barriers at hand.
func (m *memoryStore) readBarriers(context.Context, []*Batch, BeginWait) error { return nil }

// barrierOf returns the barrier of a record key in the batch's partition, or the zero Barrier. It prefers this process's newest
// changes, and otherwise rebuilds the barrier from its saved entries. The lock is held.
func (m *memoryStore) barrierOf(b *Batch, recordKey uint64) replay.Barrier {
	// The unread rest of the partition may have old records. So report an open barrier: a duplicate is better than a wrong value.
	if b.Compacted && m.table.filler.IsHalfRead(b.TopicID, b.Identity.Partition) {
		return replay.Barrier{Open: unknownOpener, By: replay.Stamp{ProducerID: -1}}
	}
	name := b.barrierName(recordKey)
	if own, ok := m.table.barriers.Get(name); ok {
		return own
	}
	at, ok := m.table.enforced.Find(name.id())
	if !ok {
		return replay.Barrier{}
	}
	barrier := replay.Barrier{End: at.Offset, By: replay.Stamp{ProducerID: -1}}
	if at.Offset == openEnd {
		barrier.End, barrier.Open = 0, unknownOpener
	}
	by := replay.Stamp{ProducerID: b.Producer.ID, Epoch: b.Epoch}
	if at, ok := m.table.enforced.Find(name.idOf(by)); ok { // the batch's own producer has opened it
		by.Sequence = int32(at.Offset)
		barrier.By = by
	}
	return barrier
}

// saveBarriers writes the changed barriers to the journal, so that they outlive a restart. After closings, it also adds them to
// the ids in memory, since Table.barriers has limited room. The changes are all openings or all closings. The lock is held.
func (m *memoryStore) saveBarriers(b *Batch, changes []replay.Change) {
	table := m.table
	var all []ids.Stored
	add := func(id ids.ID, offset int64) {
		all = append(all, ids.Stored{ID: id, Partition: b.Identity.Partition, Offset: offset})
	}
	for _, c := range changes {
		name := b.barrierName(c.RecordKey)
		barrier, _ := table.barriers.Get(name)
		if barrier.Open != 0 {
			barrier.End = openEnd
		} else if !barrier.IsLive() {
			barrier.End = 0 // a newer value has ended it
		}
		add(name.id(), barrier.End)
		isOpenedByProducer := b.Producer.ID >= 0 && barrier.By.ProducerID == b.Producer.ID
		if isOpenedByProducer {
			add(name.idOf(barrier.By), int64(barrier.By.Sequence))
		}
	}
	m.registerTopic(b.TopicID, b)
	for i := 0; i < len(all) && changes[0].Closes; i++ {
		table.enforced.Add(b.TopicID, all[i].ID, all[i].Place)
	}
	if table.journal != nil {
		table.journal.Added(b.TopicID, all)
	}
}

// saveUnresolved marks some freed ids as unresolved in the journal. Otherwise the next process would take their records for new
// values, and skip the repeats that follow them. The lock is held.
func (m *memoryStore) saveUnresolved(b *Batch, free []replay.ShortID) {
	if m.table.journal == nil {
		return
	}
	m.registerTopic(b.TopicID, b)
	all := make([]ids.Stored, len(free))
	for i, id := range free {
		all[i] = ids.Stored{ID: unresolvedID(id), Partition: b.Identity.Partition}
		m.table.enforced.Add(b.TopicID, all[i].ID, all[i].Place)
	}
	m.table.journal.Added(b.TopicID, all)
}

// saveUnresolved does nothing. In a shared store, an unresolved id stays pending, so no Oncegate takes its record for a new one.
func (s *sharedStore) saveUnresolved(*Batch, []replay.ShortID) {}

// readBarriers fetches the barriers of all record keys that have repeats into Batch.sharedBarriers, in one round trip. Other
// Oncegates may have set them. If the store fails, it returns the error, unless the batches must be written anyway.
func (s *sharedStore) readBarriers(ctx context.Context, all []*Batch, wait BeginWait) error {
	var queries []redisstore.BarrierQuery
	var askers []*Batch
	ask := func(b *Batch, recordKey uint64) {
		if _, isAsked := b.sharedBarriers[recordKey]; !isAsked {
			b.sharedBarriers[recordKey] = replay.Barrier{}
			queries, askers = append(queries, redisstore.BarrierQuery{In: b.partition(), RecordKey: recordKey}), append(askers, b)
		}
	}
	for _, b := range all {
		b.sharedBarriers = make(map[uint64]replay.Barrier)
		for _, r := range b.recordsOf(b.RecordKeys) {
			if r.State != replay.New {
				ask(b, r.RecordKey)
			}
			if r.IsRetriedTombstone() { // it also needs the barrier of its producer's own replays
				ask(b, replay.RewritesKey(r.RecordKey, b.Producer.ID))
			}
		}
	}
	if len(queries) == 0 {
		return nil
	}
	defer wait()()
	err := s.server.ReadBarriers(ctx, queries)
	for i, b := range askers {
		prefersError := !s.table.Forward && !b.Acks0 // with acks=0, an error would lose the batch
		switch {
		case err == nil:
			b.sharedBarriers[queries[i].RecordKey] = queries[i].Barrier
		case prefersError, ctx.Err() != nil:
			return err
		case b.Compacted: // assume an open barrier: a duplicate is better than a wrong last value
			b.sharedBarriers[queries[i].RecordKey] = replay.Barrier{Open: unknownOpener, By: replay.Stamp{ProducerID: -1}}
		}
	}
	return nil
}

// barrierOf returns the barrier of a record key that readBarriers has fetched, merged with this process's own changes. Those may
// not have reached the server yet. The lock is held.
func (s *sharedStore) barrierOf(b *Batch, recordKey uint64) replay.Barrier {
	own, _ := s.table.barriers.Get(b.barrierName(recordKey))
	return replay.Merge(b.sharedBarriers[recordKey], own)
}

// saveBarriers sends changes of barriers to the server, for the other Oncegates. It does not wait, since the lock is held.
// Batch.AwaitOpenings waits for the openings later.
func (s *sharedStore) saveBarriers(b *Batch, all []replay.Change) {
	if sent := s.server.ChangeBarriers(b.partition(), all, s.table.WindowOf(b.Rule)); sent != nil {
		b.openings = append(b.openings, sent)
	}
}

// ownBarriers returns the live barriers of this process, and the longest window of any rule. A server that has lost its data gets
// them back with the ids, for that window. Ids without their barriers could leave a wrong last value.
func (s *sharedStore) ownBarriers() (all []redisstore.BarrierQuery, window time.Duration) {
	table := s.table
	table.mu.Lock()
	defer table.mu.Unlock()
	for name, barrier := range table.barriers.All {
		if barrier.IsLive() {
			all = append(all, redisstore.BarrierQuery{In: redisstore.Partition{Topic: name.topic, Index: name.partition}, RecordKey: name.recordKey, Barrier: barrier})
		}
	}
	// The map has no fixed order.
	slices.SortFunc(all, func(a, b redisstore.BarrierQuery) int { return cmp.Compare(a.RecordKey, b.RecordKey) })
	for _, rule := range table.Rules().all {
		window = max(window, table.WindowOf(&rule))
	}
	return all, window
}

func (b *Batch) partition() redisstore.Partition {
	return redisstore.Partition{Topic: b.TopicID, Index: b.Identity.Partition}
}
