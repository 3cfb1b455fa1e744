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

// This file keeps the barriers, in memory or in a shared store. A client sends "delete k, set k" twice. Only k's barrier shows
// that the second "set k" must not be skipped. A change is an opening, before an old record is written, or a closing, which gives
// its offset. A barrier is live until a new value follows its old records. Table.barriers has this process's latest changes. "The
// lock" is Table.mu.

// barrierName names a barrier in Table.barriers.
type barrierName struct {
	recordKey uint64
	partition int32
	topic     kafkaid.TopicID
}

func (b *Batch) barrierName(recordKey uint64) barrierName {
	return barrierName{recordKey, b.Identity.Partition, b.TopicID}
}

// changeBarriers opens or closes barriers in the batch's partition, in this process and in the store, where later repeats find
// them. It also marks the topic as one with old records, or its later batches would not look for barriers. The lock is held.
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

// The memory store keeps a barrier as an entry among the ids, under a made-up id. So it is forgotten only after the ids that it
// concerns. A letter in the made-up id tells the kinds of entries apart. An entry has room for one offset, so a barrier needs up
// to two: one for its end, and one for the sequence number that has opened it. An opening is only written to the journal.

const (
	openEnd       = 1<<47 - 1 // the offset that marks a saved barrier as open
	unknownOpener = 1         // Barrier.Open if no batch of this process has opened it, as after a restart
)

// endID returns the made-up id of the entry that holds the barrier's end: the offset before which its old records lie.
func (n barrierName) endID() ids.ID {
	const kindEnd = 'O'
	return ids.ID{n.recordKey, kindEnd<<56 | uint64(uint32(n.partition))}
}

// openerID returns the made-up id of the entry that holds the sequence number with which a producer has opened the barrier. That
// number tells a retry from a repeat, even after a restart. A producer sends "set k, delete k", and retries "set k". Its lower
// sequence number shows that it belongs before the tombstone. A replay would bring k back.
func (n barrierName) openerID(by replay.Stamp) ids.ID {
	const kindOpener = 'B'
	const odd = 0x9e3779b97f4a7c15 // spreads the producer id over all bits
	keyAndProducer := n.recordKey + uint64(by.ProducerID+1)*odd
	return ids.ID{keyAndProducer, kindOpener<<56 | uint64(uint16(by.Epoch))<<32 | uint64(uint32(n.partition))}
}

// unresolvedID returns the made-up id of the entry that tells the next process that an id is unresolved.
func unresolvedID(id replay.ShortID) ids.ID {
	const kindUnresolved = 'U'
	return ids.ID{uint64(id), kindUnresolved << 56}
}

// findSavedBarriers searches the loaded journal for barriers and unresolved ids. It marks their topics as having old records, and
// gives the unresolved ids to dedup/replay. Otherwise repeats that need a replay would be skipped after a restart.
func (m *memoryStore) findSavedBarriers() {
	for _, run := range m.table.enforced.Runs() {
		m.table.enforced.Each(run, func(id ids.ID, at ids.Place) {
			// A made-up id begins with its record key or short id. So build each kind from id[0], and see which one equals id.
			switch short := replay.ShortID(id[0]); id {
			case unresolvedID(short):
				m.table.replays.NoteUnresolved(short)
				fallthrough
			case barrierName{recordKey: id[0], partition: at.Partition}.endID():
				m.table.topicsWithOldRecords.Store(run.Topic().ID, nil)
			}
		})
	}
}

// readBarriers does nothing, since the memory has all its barriers at hand.
func (m *memoryStore) readBarriers(context.Context, []*Batch, BeginWait) error { return nil }

// barrierOf returns a record key's barrier in the batch's partition, which decides whether its repeats are replayed. It is zero
// if there is none. It is rebuilt from its saved entries if Table.barriers lacks it, as after a restart. The lock is held.
func (m *memoryStore) barrierOf(b *Batch, recordKey uint64) replay.Barrier {
	// While ids are still being read from the partition, its unread rest may have old records. So report an open barrier:
	// a duplicate is better than a wrong last value.
	if b.LastValueCounts && m.table.filler.IsHalfRead(b.TopicID, b.Identity.Partition) {
		return replay.Barrier{Open: unknownOpener, By: replay.Stamp{ProducerID: -1}}
	}
	name := b.barrierName(recordKey)
	if own, ok := m.table.barriers.Get(name); ok {
		return own
	}
	at, ok := m.table.enforced.Find(name.endID())
	if !ok {
		return replay.Barrier{}
	}
	barrier := replay.Barrier{End: at.Offset, By: replay.Stamp{ProducerID: -1}}
	if at.Offset == openEnd {
		barrier.End, barrier.Open = 0, unknownOpener
	}
	by := replay.Stamp{ProducerID: b.Producer.ID, Epoch: b.Epoch}
	if at, ok := m.table.enforced.Find(name.openerID(by)); ok { // the batch's own producer has opened it
		by.Sequence = int32(at.Offset)
		barrier.By = by
	}
	return barrier
}

// saveBarriers writes the changed barriers to the journal, so that they outlive a restart. This process finds an open barrier in
// Table.barriers. That has limited room, so closings are also added to the ids in memory. The lock is held.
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
			barrier.End = 0 // a new value has ended it
		}
		add(name.endID(), barrier.End)
		isOpenedByProducer := b.Producer.ID >= 0 && barrier.By.ProducerID == b.Producer.ID
		if isOpenedByProducer {
			add(name.openerID(barrier.By), int64(barrier.By.Sequence))
		}
	}
	m.registerTopic(b.TopicID, b)
	areClosings := changes[0].Closes // one call has only openings, or only closings
	for i := 0; areClosings && i < len(all); i++ {
		table.enforced.Add(b.TopicID, all[i].ID, all[i].Place)
	}
	if table.journal != nil {
		table.journal.Added(b.TopicID, all)
	}
}

// saveUnresolved saves in the journal that some ids are unresolved. Otherwise the next process would take their records for new
// values, and skip the repeats that must follow them. Without a journal, it does nothing. The lock is held.
func (m *memoryStore) saveUnresolved(b *Batch, unresolved []replay.ShortID) {
	if m.table.journal == nil {
		return
	}
	m.registerTopic(b.TopicID, b)
	all := make([]ids.Stored, len(unresolved))
	for i, id := range unresolved {
		all[i] = ids.Stored{ID: unresolvedID(id), Partition: b.Identity.Partition}
		m.table.enforced.Add(b.TopicID, all[i].ID, all[i].Place)
	}
	m.table.journal.Added(b.TopicID, all)
}

// saveUnresolved does nothing. In a shared store, an unresolved id stays pending, so no Oncegate takes it for a new value.
func (s *sharedStore) saveUnresolved(*Batch, []replay.ShortID) {}

// readBarriers fills Batch.sharedBarriers for the record keys that have repeats, in one round trip. Another Oncegate may have
// stored "delete k", and a repeat of "set k" must then be replayed here. If the store fails, it returns the error, unless the
// user (Config.Forward) or acks=0 demands that the batches are written anyway.
func (s *sharedStore) readBarriers(ctx context.Context, all []*Batch, beginWait BeginWait) error {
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
			// A producer retries "set k, delete k". If "set k" was stored again, the tombstone must follow it. Only the
			// producer's own barrier for k shows that, since the tombstone itself opens the usual one.
			if r.IsRetriedTombstone() {
				ask(b, replay.RewritesKey(r.RecordKey, b.Producer.ID))
			}
		}
	}
	if len(queries) == 0 {
		return nil
	}
	defer beginWait()() // the wait begins now, and ends on return
	err := s.server.ReadBarriers(ctx, queries)
	for i, b := range askers {
		prefersError := !s.table.Forward && !b.Acks0 // with acks=0, an error would lose the batch
		switch {
		case err == nil:
			b.sharedBarriers[queries[i].RecordKey] = queries[i].Barrier
		case prefersError, ctx.Err() != nil:
			return err
		case b.LastValueCounts: // assume an open barrier: a duplicate is better than a wrong last value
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
	if sent := s.server.ChangeBarriers(b.partition(), all, s.table.windowInStore(b)); sent != nil {
		b.openings = append(b.openings, sent)
	}
}

// ownBarriers returns the live barriers of this process, and the longest window of any rule. A server that has lost its data gets
// them back with the ids, and keeps them that long. With the ids alone, it would let repeats be skipped that need a replay.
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
