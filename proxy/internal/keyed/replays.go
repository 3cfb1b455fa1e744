package keyed

import (
	"hash/maphash"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/identity"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/replay"
	"github.com/oncegate/oncegate/internal/sequence"
)

// Sometimes a repeat must be stored again, so that its record key ends with the value that was sent last.
// The core replay decides that. This file connects it with the table of ids.

// minRecordKeys is how many record keys are remembered at least, both for tombstones and for values. They take up to
// about 30 MiB.
const minRecordKeys = 50_000

// ReadRecordKeys sets kb.RecordKeys if a repeat in the batch may have to be stored again. That is so on a compacted
// topic, and on a topic that has had a tombstone without an id or an unresolved record.
func (kb *Batch) ReadRecordKeys(k *Keys, got *records.Keyed, decoded *records.Batch) {
	_, hasTombstones := k.tombstones.Load(kb.TopicID)
	if !hasTombstones && slices.ContainsFunc(got.Lacking, func(l records.Lacking) bool { return l.Tombstone }) {
		k.tombstones.Store(kb.TopicID, nil)
		hasTombstones = true
	}
	if !hasTombstones && !kb.Compacted {
		return
	}
	kb.RecordKeys = kb.recordKeysOf(decoded, len(got.Records))
	kb.withoutDigest.recordKeys = kb.RecordKeys
	for _, l := range got.Lacking {
		kb.RecordKeys[l.Record].Deletes = l.Tombstone
		if !l.Tombstone {
			kb.RecordKeys[l.Record].Key = 0
		}
	}
}

// UpdateRecordKeys calls ReadRecordKeys for a batch that was read before its topic had a reason for that.
func (kb *Batch) UpdateRecordKeys(k *Keys, raw []byte) {
	if _, hasTombstones := k.tombstones.Load(kb.TopicID); !hasTombstones || kb.RecordKeys != nil {
		return
	}
	if decoded, err := records.Open(raw); err == nil {
		kb.ReadRecordKeys(k, &records.Keyed{Records: kb.Records, Lacking: kb.WithoutID}, decoded)
		decoded.Release()
	}
}

// recordKeysOf returns a digest of the record key for each of the batch's count records.
func (kb *Batch) recordKeysOf(decoded *records.Batch, count int) []keys.Row {
	rows := make([]keys.Row, count)
	topic := xxhash.Sum64(kb.TopicID[:])
	var r identity.Record
	for i := range rows {
		decoded.Record(i, &r)
		if r.Key != nil {
			rows[i].Key = max(1, xxhash.Sum64(r.Key)^topic) // a collision only causes a duplicate
		}
	}
	return rows
}

// decodeRecordKeys is recordKeysOf for the client's encoded batch. It returns nil if that can't be read.
func (kb *Batch) decodeRecordKeys(raw []byte) []keys.Row {
	decoded, err := records.Open(raw)
	if err != nil {
		return nil
	}
	defer decoded.Release()
	return kb.recordKeysOf(decoded, len(kb.Records))
}

// HasDeletedRecordKey reports whether a tombstone without an id has deleted one of the batch's record keys.
func (kb *Batch) HasDeletedRecordKey(k *Keys) bool {
	return kb.RecordKeys != nil && k.isAnyDeleted(kb.RecordKeys)
}

func (k *Keys) isAnyDeleted(rows []keys.Row) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.ContainsFunc(rows, func(row keys.Row) bool { return k.replays.IsDeleted(row.Key) })
}

// HasValuesAfterTombstone reports whether the batch has new values for record keys that a tombstone has deleted.
func (kb *Batch) HasValuesAfterTombstone() bool { return kb.replay != nil && kb.replay.Ends != nil }

// MarkReplays finds the repeats that must be stored again, and changes their ids so that they count as new.
// It returns the cause for each. If the batch has ids, they must be looked up first.
func (kb *Batch) MarkReplays(k *Keys) []replay.Cause {
	if kb.RecordKeys == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	kb.replay = k.replays.FindRepeats(k.replayOf(kb, kb.RecordKeys))
	kb.RecordKeys = nil // later turns would find the batch's own records stored
	if len(kb.replay.Again) == 0 {
		return nil
	}
	return k.changeIDs(kb)
}

// NoteUnresolved is called after ids of the verdict's claim were freed, although their records may be stored. These
// records get a second copy. So the repeats that follow them with the same record key are stored again, too, in this
// batch and in later ones. raw is the client's batch. NoteUnresolved reports whether any id is free.
func (k *Keys) NoteUnresolved(kb *Batch, raw []byte) (isAnyFree bool) {
	rows := kb.decodeRecordKeys(raw)
	if rows == nil { // then the batch has no ids
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	c := kb.Verdict.Claim
	from := c.Slot.From
	if c.Slot.Partition != kb.Producer.Partition {
		from = replay.NoOffset
	}
	for _, r := range c.Records() {
		if _, stored := kb.Table.Place(r.Key); !stored && !kb.isPending(r) {
			k.replays.NoteUnresolved(r.Key, from)
			isAnyFree = true
		}
	}
	if !isAnyFree {
		return false
	}
	k.tombstones.Store(kb.TopicID, nil)
	kb.replay = k.replays.FindAfterUnresolved(kb.replay, k.replayOf(kb, rows))
	k.changeIDs(kb)
	return true
}

// replayOf describes a batch for the core.
func (k *Keys) replayOf(kb *Batch, rows []keys.Row) replay.Batch {
	b := replay.Batch{
		Records:   make([]replay.Record, len(rows)),
		Partition: digest(sender{topic: kb.TopicID, partition: kb.Identity.Partition}),
		By:        replay.Stamp{ProducerID: -1},
	}
	for i, row := range rows {
		b.Records[i] = replay.Record{RecordKey: row.Key, ID: kb.Records[i].Key, Deletes: row.Deletes}
	}
	if !kb.LookedUp { // no record has an id, and the client has no producer id
		return b
	}
	k.store.registerTopic(kb.TopicID, kb)
	b.By = replay.Stamp{ProducerID: kb.Producer.ID, Epoch: kb.Epoch, Sequence: kb.BaseSequence}
	clear(b.Records[:k.countRetried(kb)])
	kb.setStates(b.Records)
	b.Sender = kb.sender()
	b.MayLackIDs = k.mayLackIDs(kb.Rule)
	return b
}

// changeIDs gives another id, or none, to each repeat that the core wants stored again. It returns the causes.
func (k *Keys) changeIDs(kb *Batch) (causes []replay.Cause) {
	refusal := kb.Table.Refuses(kb.Records)
	for _, again := range kb.replay.Again {
		salt := again.Tombstone
		if salt == 0 && kb.Producer.ID >= 0 { // the record's retry then gets the same id, and finds its slot
			salt = digest(replay.Stamp{ProducerID: kb.Producer.ID, Epoch: kb.Epoch, Sequence: kb.BaseSequence + int32(again.Index)})
		}
		switch {
		case again.Tombstone == 0 && refusal != nil && slices.Contains(refusal.Records, again.Index):
			continue // the record is a conflict, not a repeat
		case salt == 0 || k.store.IsShared(): // in a shared store, another id would need another claim
			kb.dropID(again.Index)
		default:
			r := &kb.Records[again.Index]
			r.Key[1] += salt
			if _, stored := kb.Table.Place(r.Key); stored || kb.isPending(*r) {
				continue
			}
		}
		causes = append(causes, again.Cause)
	}
	return causes
}

var digestSeed = maphash.MakeSeed()

// digest returns a hash of a value. It is never 0.
func digest[T comparable](value T) uint64 { return max(1, maphash.Comparable(digestSeed, value)) }

// sender is a producer id or a connection that writes to a partition.
type sender struct {
	topic      [16]byte
	partition  int32
	producerID int64
	link       uint64
}

// sender returns the batch's replay.Batch.Sender. It prefers the producer id, which outlives connections.
func (kb *Batch) sender() uint64 {
	if !kb.Compacted {
		return 0
	}
	from := sender{topic: kb.TopicID, partition: kb.Producer.Partition, producerID: kb.Producer.ID}
	if kb.Producer.ID < 0 {
		from.link = kb.Link
	}
	return digest(from)
}

// countRetried returns how many records at the start of a batch have sequences that their producer has stored before.
func (k *Keys) countRetried(kb *Batch) (n int32) {
	if kb.Producer.ID < 0 {
		return 0
	}
	if k.order.IsStored(kb.Producer, kb.Epoch, kb.LastSequence) {
		return int32(len(kb.Records))
	}
	for _, count := range kb.Parts {
		if !k.order.IsStored(kb.Producer, kb.Epoch, sequence.Add(kb.BaseSequence, n+count-1)) {
			break
		}
		n += count
	}
	return n
}

// setStates tells the core for each record whether its id is stored or pending, and from which offset on.
func (kb *Batch) setStates(all []replay.Record) {
	var slots map[keys.Key]*keys.Slot // made only if an id is pending
	for i := range all {
		r := &all[i]
		if r.RecordKey == 0 || r.ID == (replay.ID{}) {
			continue
		}
		at, stored := kb.Table.Place(r.ID)
		switch {
		case stored:
			r.State, r.From = replay.Stored, at.Offset
		case kb.isPending(kb.Records[i]):
			if slots == nil {
				slots = pendingSlots(kb.Table)
			}
			slot := slots[r.ID]
			if slot == nil || *slot == kb.NewSlot || slices.Contains(kb.UnusedSlots, *slot) {
				continue
			}
			r.State, r.From = replay.Pending, slot.From
			at.Partition = slot.Partition
		default:
			continue
		}
		if at.Partition != kb.Producer.Partition {
			r.From = replay.NoOffset
		}
	}
}

// isPending reports whether a record has an id that is pending, and not stored.
func (kb *Batch) isPending(r keys.Record) bool {
	return r.Key != keys.Key{} && kb.Table.Continues([]keys.Record{r})
}

// pendingSlots returns the slot of each id that is pending in a table.
func pendingSlots(t *keys.Table) map[keys.Key]*keys.Slot {
	slots := make(map[keys.Key]*keys.Slot, t.Pending())
	for _, c := range t.Claims() {
		for _, r := range c.Records() {
			slots[r.Key] = &c.Slot
		}
	}
	return slots
}

// noteEnd records that the slot of the batch's verdict holds n records from an offset on, which may be unknown.
func (kb *Batch) noteEnd(offset int64, n int) {
	switch {
	case n == 0, kb.Verdict.Claim.Slot.Partition != kb.Producer.Partition:
	case offset < 0 || kb.end == replay.NoOffset:
		kb.end = replay.NoOffset
	default:
		kb.end = max(kb.end, offset+int64(n))
	}
}

// storeReplay tells the core that a batch's client gets a success.
func (k *Keys) storeReplay(kb *Batch) {
	if kb.replay != nil {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.replays.Stored(kb.replay, kb.end)
	}
}

// failReplay tells the core that a batch's client gets no success.
func (k *Keys) failReplay(kb *Batch) {
	if kb.replay != nil {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.replays.Failed(kb.replay)
	}
}
