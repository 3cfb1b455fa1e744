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

// Each store keeps the barriers of package replay with its ids. Table.barriers has the newest changes of this process.

// barrierName names a barrier in Table.barriers.
type barrierName struct {
	recordKey uint64
	partition int32
	topic     kafkaid.TopicID
}

func (b *Batch) barrierName(recordKey uint64) barrierName {
	return barrierName{recordKey, b.Identity.Partition, b.TopicID}
}

// changeBarriers makes some changes for a batch. The lock is held.
func (table *Table) changeBarriers(b *Batch, all []replay.Change) {
	if len(all) == 0 {
		return
	}
	table.withOld.Store(b.TopicID, nil)
	for _, c := range all {
		own, _ := table.barriers.Get(b.barrierName(c.RecordKey))
		table.barriers.Put(b.barrierName(c.RecordKey), own.With(c))
	}
	table.lastValues.saveBarriers(b, all)
}

// AwaitOpenings waits until the store has the barriers that the batch has opened. It must be called before the client gets
// its success.
func (b *Batch) AwaitOpenings() {
	for _, sent := range b.openings {
		<-sent
	}
	b.openings = nil
}

// In memory, a barrier is an entry among the ids, so it is forgotten after all that it concerns. Its offset is the barrier's end. If
// an idempotent producer has opened it, a second entry has that sequence number as its offset. An opening is only written to
// the journal, with the offset openEnd.

const (
	openEnd       = 1<<47 - 1
	restoredToken = 1 // for a barrier that an earlier process has left open
)

func (n barrierName) id() ids.ID { return ids.ID{n.recordKey, 'O'<<56 | uint64(uint32(n.partition))} }

func (n barrierName) idOf(by replay.Stamp) ids.ID {
	const odd = 0x9e3779b97f4a7c15
	return ids.ID{n.recordKey + uint64(by.ProducerID+1)*odd, 'B'<<56 | uint64(uint16(by.Epoch))<<32 | uint64(uint32(n.partition))}
}

// unresolvedID names the entry that says that an id is unresolved.
func unresolvedID(id replay.ShortID) ids.ID { return ids.ID{uint64(id), 'U' << 56} }

// restoreBarriers adds the topics that have barriers in the journal to Table.withOld, and restores the unresolved ids.
func (m *memoryStore) restoreBarriers() {
	for _, run := range m.table.enforced.Runs() {
		m.table.enforced.Each(run, func(id ids.ID, at ids.Place) {
			switch short := replay.ShortID(id[0]); id {
			case unresolvedID(short):
				m.table.replays.NoteUnresolved(short)
				fallthrough
			case barrierName{recordKey: id[0], partition: at.Partition}.id():
				m.table.withOld.Store(run.Topic().ID, nil)
			}
		})
	}
}

// readBarriers has nothing to ask for.
func (m *memoryStore) readBarriers(context.Context, []*Batch, BeginWait) error { return nil }

func (m *memoryStore) barrierOf(b *Batch, recordKey uint64) replay.Barrier {
	if b.Compacted && m.table.filler.IsHalfRead(b.TopicID, b.Identity.Partition) { // a duplicate is better than a wrong last value
		return replay.Barrier{Open: restoredToken, By: replay.Stamp{ProducerID: -1}}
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
		barrier.End, barrier.Open = 0, restoredToken
	}
	by := replay.Stamp{ProducerID: b.Producer.ID, Epoch: b.Epoch}
	if at, ok := m.table.enforced.Find(name.idOf(by)); ok {
		by.Sequence = int32(at.Offset)
		barrier.By = by
	}
	return barrier
}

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
			barrier.End = 0
		}
		add(name.id(), barrier.End)
		if b.Producer.ID >= 0 && barrier.By.ProducerID == b.Producer.ID {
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

// saveUnresolved has nothing to save. The ids stay pending in the server; see unresolved.go.
func (s *sharedStore) saveUnresolved(*Batch, []replay.ShortID) {}

// readBarriers reads the barriers of the record keys that have repeats.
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
			if r.IsRetriedTombstone() {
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
		switch {
		case err == nil:
			b.sharedBarriers[queries[i].RecordKey] = queries[i].Barrier
		case !s.table.Forward && !b.Acks0, ctx.Err() != nil:
			return err
		case b.Compacted: // a duplicate is better than a wrong last value
			b.sharedBarriers[queries[i].RecordKey] = replay.Barrier{Open: restoredToken, By: replay.Stamp{ProducerID: -1}}
		}
	}
	return nil
}

func (s *sharedStore) barrierOf(b *Batch, recordKey uint64) replay.Barrier {
	own, _ := s.table.barriers.Get(b.barrierName(recordKey))
	return replay.Merge(b.sharedBarriers[recordKey], own)
}

func (s *sharedStore) saveBarriers(b *Batch, all []replay.Change) {
	if sent := s.server.ChangeBarriers(b.partition(), all, s.table.WindowOf(b.Rule)); sent != nil {
		b.openings = append(b.openings, sent)
	}
}

// ownBarriers implements redisstore.OwnBarriers.
func (s *sharedStore) ownBarriers() (all []redisstore.BarrierQuery, window time.Duration) {
	table := s.table
	table.mu.Lock()
	defer table.mu.Unlock()
	for name, barrier := range table.barriers.All {
		if barrier.IsLive() {
			all = append(all, redisstore.BarrierQuery{In: redisstore.Partition{Topic: name.topic, Index: name.partition}, RecordKey: name.recordKey, Barrier: barrier})
		}
	}
	slices.SortFunc(all, func(a, b redisstore.BarrierQuery) int { return cmp.Compare(a.RecordKey, b.RecordKey) })
	for _, rule := range table.Rules().all {
		window = max(window, table.WindowOf(&rule))
	}
	return all, window
}

func (b *Batch) partition() redisstore.Partition {
	return redisstore.Partition{Topic: b.TopicID, Index: b.Identity.Partition}
}
