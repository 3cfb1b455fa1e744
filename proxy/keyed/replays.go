package keyed

import (
	"hash/maphash"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/identity"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/replay"
)

// This file connects the core replay with the table of ids.

// minMarks is how many record keys are remembered at least, for tombstones and for values each. That takes up to
// about 30 MiB.
const minMarks = 50_000

// ReadRows sets kb.Rows if a repeat in the batch may have to be stored again. got is what it holds.
func (kb *Batch) ReadRows(k *Keys, got *records.Keyed, decoded *records.Batch) {
	_, deletes := k.deletes.Load(kb.TopicID)
	if !deletes && slices.ContainsFunc(got.Lacking, func(l records.Lacking) bool { return l.Tombstone }) {
		k.deletes.Store(kb.TopicID, nil)
		deletes = true
	}
	if !deletes && !kb.Identity.Compacted {
		return
	}
	kb.Rows = make([]keys.Row, len(got.Records))
	topic := xxhash.Sum64(kb.TopicID[:])
	var r identity.Record
	for i := range kb.Rows {
		decoded.Record(i, &r)
		if r.Key != nil {
			kb.Rows[i].Key = max(1, xxhash.Sum64(r.Key)^topic) // a collision only causes a duplicate
		}
	}
	for _, l := range got.Lacking {
		kb.Rows[l.Record].Deletes = l.Tombstone
		if !l.Tombstone {
			kb.Rows[l.Record].Key = 0
		}
	}
}

// MeetsTombstone reports whether a tombstone without an id may change what becomes of the batch.
func (kb *Batch) MeetsTombstone(k *Keys) bool {
	if kb.Rows == nil {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.ContainsFunc(kb.Rows, func(row keys.Row) bool { return k.replays.IsDeleted(row.Key) })
}

// PassTombstones changes the keys of the repeats that must be stored again, and returns their number. The batch's
// keys must be looked up, if it has any.
func (kb *Batch) PassTombstones(k *Keys) (again int) {
	if kb.Rows == nil {
		return 0
	}
	causes := k.pass(kb)
	kb.Rows = nil // later turns find the batch's own records stored
	if kb.Identity.Reporter != nil {
		for _, cause := range slices.Compact(slices.Clone(causes)) {
			kb.Identity.Reporter.StoredAgain(cause)
		}
	}
	return len(causes)
}

// pass is PassTombstones under the lock. It returns the cause for each repeat that is stored again.
func (k *Keys) pass(kb *Batch) (causes []replay.Cause) {
	k.mu.Lock()
	defer k.mu.Unlock()
	b := replay.Batch{
		Records:   make([]replay.Record, len(kb.Rows)),
		Partition: digest(sender{topic: kb.TopicID, partition: kb.Identity.Partition}),
		By:        replay.Stamp{ProducerID: -1},
	}
	for i, row := range kb.Rows {
		b.Records[i] = replay.Record{Row: row.Key, ID: kb.Records[i].Key, Deletes: row.Deletes}
	}
	if kb.Looked { // otherwise no record has a key, and its client has no producer id
		k.meet(kb.TopicID, kb)
		b.By = replay.Stamp{ProducerID: kb.Producer.ID, Epoch: kb.Epoch, Sequence: kb.First}
		clear(b.Records[:k.storedBefore(kb)])
		kb.lookUp(b.Records)
		b.Sender, b.Forgetful = kb.sender(), k.isForgetful(kb.Rule)
	}
	kb.passed = k.replays.Pass(b)
	if len(kb.passed.Again) == 0 {
		return nil
	}
	refusal := kb.Table.Refuses(kb.Records)
	for _, again := range kb.passed.Again {
		r, salt := &kb.Records[again.Index], again.Tombstone
		if salt == 0 && kb.Producer.ID >= 0 { // its retry gets the same key, and so finds its slot
			salt = digest(replay.Stamp{ProducerID: kb.Producer.ID, Epoch: kb.Epoch, Sequence: kb.First + int32(again.Index)})
		}
		switch {
		case again.Tombstone == 0 && refusal != nil && slices.Contains(refusal.Records, again.Index):
			continue // it is no repeat, but a conflict
		case salt == 0 || k.Store != nil: // in a store, another key would need another claim
			r.Key, r.Fine = keys.Key{}, keys.Fine{}
		default:
			r.Key[1] += salt
			if _, stored := kb.Table.Place(r.Key); stored || kb.isPending(again.Index) {
				continue
			}
		}
		causes = append(causes, again.Cause)
	}
	return causes
}

var digestSeed = maphash.MakeSeed()

// digest returns a number for a value. It is never 0.
func digest[T comparable](value T) uint64 { return max(1, maphash.Comparable(digestSeed, value)) }

// sender is a producer id or a connection, as it writes to a partition.
type sender struct {
	topic      [16]byte
	partition  int32
	producerID int64
	link       uint64
}

// sender returns the batch's replay.Batch.Sender. A producer id outlives its connections.
func (kb *Batch) sender() uint64 {
	if !kb.Identity.Compacted {
		return 0
	}
	from := sender{topic: kb.TopicID, partition: kb.Producer.Partition, producerID: kb.Producer.ID}
	if kb.Producer.ID < 0 {
		from.link = kb.Link
	}
	return digest(from)
}

// storedBefore returns how many of a batch's first records are the retry of what its idempotent producer has stored.
func (k *Keys) storedBefore(kb *Batch) (n int32) {
	if kb.Producer.ID < 0 {
		return 0
	}
	if k.order.IsStored(kb.Producer, kb.Epoch, kb.Last) {
		return int32(len(kb.Records))
	}
	for _, size := range kb.Parts {
		if !k.order.IsStored(kb.Producer, kb.Epoch, (kb.First+n+size-1)&(1<<31-1)) {
			break
		}
		n += size
	}
	return n
}

// lookUp sets what the batch's table knows of each record's id.
func (kb *Batch) lookUp(all []replay.Record) {
	var slots map[keys.Key]*keys.Slot // made only if a key is pending
	for i := range all {
		r := &all[i]
		if r.Row == 0 || r.ID == (replay.ID{}) {
			continue
		}
		at, stored := kb.Table.Place(r.ID)
		switch {
		case stored:
			r.State, r.From = replay.Stored, at.Offset
		case kb.isPending(i):
			if slots == nil {
				slots = pendingSlots(kb.Table)
			}
			slot := slots[r.ID]
			if slot == nil || *slot == kb.Mine {
				continue
			}
			r.State, r.From, at.Partition = replay.Pending, slot.From, slot.Partition
		default:
			continue
		}
		if at.Partition != kb.Producer.Partition {
			r.From = replay.NoOffset
		}
	}
}

// isPending reports whether the key of record i is pending, and not stored.
func (kb *Batch) isPending(i int) bool { return kb.Table.Continues(kb.Records[i : i+1]) }

func pendingSlots(t *keys.Table) map[keys.Key]*keys.Slot {
	slots := make(map[keys.Key]*keys.Slot, t.Pending())
	for _, c := range t.Claims() {
		for _, r := range c.Records() {
			slots[r.Key] = &c.Slot
		}
	}
	return slots
}

// isForgetful reports whether ids may be missing that were stored within a rule's window. A shared store doesn't tell
// whether the rule was enforced before this process began. And while it is down, records may be stored without a check.
func (k *Keys) isForgetful(rule *Rule) bool {
	if k.Store != nil && time.Since(time.UnixMilli(max(k.started, k.storeDownAt.Load()))) < k.WindowOf(rule) {
		return true
	}
	all := k.Rules().all
	for i := range all {
		if &all[i] == rule {
			return k.realWindow(i, time.Now().UnixMilli()) < k.WindowOf(rule)
		}
	}
	return true // the rule is gone
}

// wrote records that n records of the batch's verdict lie from an offset on, which is −1 if it is not known.
func (kb *Batch) wrote(offset int64, n int) {
	switch {
	case n == 0, kb.Verdict.Claim.Slot.Partition != kb.Producer.Partition:
	case offset < 0 || kb.end == replay.NoOffset:
		kb.end = replay.NoOffset
	default:
		kb.end = max(kb.end, offset+int64(n))
	}
}

// EndsTombstones reports whether the batch has new values for record keys that a tombstone has deleted.
func (kb *Batch) EndsTombstones() bool { return kb.passed != nil && kb.passed.Ends != nil }
