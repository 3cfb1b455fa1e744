package idtable

import (
	"context"
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/oncegate/oncegate/dedup/keys"
)

// The precaution holds while ids may be missing, as when a rule is new. But a topic that is empty at its first enforced batch
// lacks no id. The store notes that beside the time since which it has all ids of the topic. Whatever moves that time, such as
// a loss or an unchecked write, makes the note void.

// precautionDepends reports whether the batch's precaution depends on whether ids may be missing.
func (kb *Batch) precautionDepends() bool { return kb.Compacted && kb.Rule.Precaution == "" }

// MeetTopic must come before PrepareReplays. For the first batch of a topic, it may call isEmpty, which reports whether all
// partitions of the topic certainly end at offset 0. Other batches wait for that, since they would write meanwhile.
func (k *Keys) MeetTopic(ctx context.Context, kb *Batch, isEmpty func() bool) {
	k.earlier.watch(kb.Topic, kb.TopicID)
	if !kb.precautionDepends() {
		return
	}
	k.mu.Lock()
	done, isMet := k.met[kb.TopicID]
	if !isMet {
		done = make(chan struct{})
		k.met[kb.TopicID] = done
	}
	k.mu.Unlock()
	if isMet {
		select {
		case <-done:
		case <-ctx.Done():
		}
		return
	}
	defer close(done)
	k.store.noteIfEmpty(ctx, kb, isEmpty)
	if ctx.Err() != nil { // the client has gone, so the next batch may be the first
		k.mu.Lock()
		defer k.mu.Unlock()
		delete(k.met, kb.TopicID)
	}
}

// In memory, the note is an entry among the ids, so it outlives a restart as they do. Its offset is the time that it is about, or
// 0 once it is void. In the place of a partition, it has a digest of the rule's identity.

// emptyKey names the note of a topic.
func emptyKey(topicID [16]byte) keys.Key {
	return keys.Key{xxhash.Sum64(topicID[:]), 'E' << 56}
}

func (m *memoryStore) noteIfEmpty(_ context.Context, kb *Batch, isEmpty func() bool) {
	m.k.mu.Lock()
	since, isRuled := m.wholeSince(kb)
	m.k.mu.Unlock()
	if !isRuled || !isEmpty() {
		return
	}
	m.k.mu.Lock()
	defer m.k.mu.Unlock()
	if !m.uncheckedAt.Has(kb.TopicID) { // an unchecked batch may still be on its way
		m.registerTopic(kb.TopicID, kb)
		m.saveEmpty(kb.TopicID, keys.Place{Partition: emptyUnder(kb.Rule), Offset: since})
	}
}

// identityDigest changes if a rule gives the same records other ids. The shared store keeps it.
func (r *Rule) identityDigest() uint64 {
	return xxhash.Sum64String(fmt.Sprintf("%s%s %s", r.Name().Kind, r.Name().Rest, r.Deliveries))
}

func emptyUnder(r *Rule) int32 { return int32(r.identityDigest() >> 33) }

// wasEmpty reports whether a batch's topic was empty when its rule had all ids since a time. The lock is held.
func (m *memoryStore) wasEmpty(kb *Batch, since int64) bool {
	note, isNoted := m.k.enforced.Find(emptyKey(kb.TopicID))
	if isNoted && note.Partition != emptyUnder(kb.Rule) { // the topic has moved to another rule, which lacks its earlier ids
		m.voidEmpty(kb.TopicID)
		return false
	}
	return isNoted && note.Offset > 0 && note.Offset >= since
}

// voidEmpty makes the note of a topic void, if it has one. The lock is held.
func (m *memoryStore) voidEmpty(topicID [16]byte) {
	if note, isNoted := m.k.enforced.Find(emptyKey(topicID)); isNoted && note.Offset > 0 {
		m.saveEmpty(topicID, keys.Place{})
	}
}

// saveEmpty sets the note of a topic. The lock is held.
func (m *memoryStore) saveEmpty(topicID [16]byte, content keys.Place) {
	note := keys.Stored{Key: emptyKey(topicID), Place: content}
	m.k.enforced.SetTime(time.Now().UnixMilli())
	m.k.enforced.Add(topicID, note.Key, note.Place)
	if m.k.usesJournal() {
		m.k.journal.Added(topicID, []keys.Stored{note})
	}
}

func (s *sharedStore) noteIfEmpty(ctx context.Context, kb *Batch, isEmpty func() bool) {
	s.server.NoteIfEmpty(ctx, s.enforced(kb), isEmpty)
}
