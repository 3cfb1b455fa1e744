package keyed

import (
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/identity"
	"github.com/oncegate/oncegate/internal/records"
)

// mostTombstones limits the memory for keys.Tombstones to about 5 MiB.
const mostTombstones = 50_000

// ReadRows sets kb.Rows if a tombstone without an id may matter to the batch. got is what it holds.
func (kb *Batch) ReadRows(k *Keys, got *records.Keyed, decoded *records.Batch) {
	if _, deletes := k.deletes.Load(kb.TopicID); !deletes && !slices.ContainsFunc(got.Lacking, func(l records.Lacking) bool { return l.Tombstone }) {
		return
	}
	k.deletes.LoadOrStore(kb.TopicID, nil)
	kb.Rows = make([]keys.Row, len(got.Records))
	topic := xxhash.Sum64(kb.TopicID[:])
	var r identity.Record
	for i := range kb.Rows {
		if decoded.Record(i, &r); r.Key != nil {
			kb.Rows[i].Key = max(1, xxhash.Sum64(r.Key)^topic) // a collision only causes a duplicate
		}
	}
	for _, l := range got.Lacking {
		if kb.Rows[l.Record].Deletes = l.Tombstone; !l.Tombstone {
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
	return k.tombstones != nil && k.tombstones.Meets(kb.Rows)
}

// PassTombstones is keys.Tombstones.Pass. The batch's keys must be looked up, if it has any.
func (kb *Batch) PassTombstones(k *Keys) (again int) {
	if kb.Rows == nil {
		return 0
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.tombstones == nil {
		k.tombstones = keys.NewTombstones(mostTombstones, uint64(time.Now().UnixNano()), k.Store != nil)
	}
	if kb.Looked {
		k.meet(kb.TopicID, kb)
	}
	rows := kb.Rows
	kb.Rows = nil // later turns find the batch's own records stored
	by := keys.Stamp{ProducerID: -1}
	if kb.Looked { // otherwise its client has no producer id
		by = keys.Stamp{ProducerID: kb.Producer.ID, Epoch: kb.Epoch, Sequence: kb.First}
	}
	if by.ProducerID >= 0 && k.order.IsStored(kb.Producer, kb.Epoch, kb.Last) {
		return 0
	}
	first := int32(0)
	for _, n := range kb.Parts { // the first ones may be retries
		last := (kb.First + first + n - 1) & (1<<31 - 1)
		if by.ProducerID >= 0 && k.order.IsStored(kb.Producer, kb.Epoch, last) {
			clear(rows[first : first+n])
		}
		first += n
	}
	kb.passed = k.tombstones.Pass(kb.Table, kb.Records, rows, kb.Mine, by)
	return kb.passed.Again
}

// EndsTombstones reports whether the batch has new values for record keys that a tombstone has deleted.
func (kb *Batch) EndsTombstones() bool { return kb.passed.Ends != nil }
