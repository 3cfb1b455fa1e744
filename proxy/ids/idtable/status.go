package idtable

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/ids/filling"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/store/redisstore"
)

// This file says how many ids a store has, and since when it has all of them.
// The ids are in this process (memoryStore), or in a Redis server that several Oncegates use (sharedStore).
//
// "Whole" means that no id is missing. A share is one rule's part of the memory. filled has the topics whose ids are read from
// Kafka into the store. Times are in milliseconds.

// Stats says how many ids a proxy knows.
type Stats struct {
	Stored, Pending int
	Dropped         uint64        // ids that were forgotten early, for lack of room
	Whole           time.Duration // the real window: for how long no id was forgotten early; at most Config.Window
	IsStarting      bool          // the shared store may know more than Whole, which this new process has not found out yet
	Errors          uint64        // how often the journal of ids could not be written
	Rules           uint32        // a checksum of the rules; 0 if there are none
	Rebuilding      bool          // writes wait or fail, since ids are being read from their topics
	StoreErrors     uint64        // how often the shared store could not be used
	StoreDown       bool          // the shared store can't be used now
	StoreLost       uint64        // ids that the shared store had lost, and got back
	StoreLosses     uint64        // how often it has lost data, also that of other Oncegates
	StoreFill       float64       // the share of maxmemory that the shared store's fullest master uses; 0 without maxmemory
	MemoryFill      float64       // the same for the memory, without a shared store; 0 without Config.MostIDs
}

// Stats returns the store's figures, for the metrics and the notices. It returns zeros if table is nil.
func (table *Table) Stats() Stats {
	if table == nil {
		return Stats{}
	}
	filled, listed := table.filler.States()
	areAllTopicsListed := listed != nil
	stats := table.status.stats(filled, areAllTopicsListed)
	stats.Rules = table.Rules().sum
	delaysOrFailsWrites := func(t filling.State) bool { return t.Holds || t.AwaitsLost }
	stats.Rebuilding = slices.ContainsFunc(filled, delaysOrFailsWrites)
	return stats
}

// SaveUnchecked records that a topic gets records without a check of their ids, such as those of a transaction. The store lacks
// these ids, so it must no longer report that it has all ids of the topic's window.
func (table *Table) SaveUnchecked(topicID kafkaid.TopicID) { table.status.saveUnchecked(topicID) }

// stats returns the counters of the ids in memory, and of their journal.
func (m *memoryStore) stats([]filling.State, bool) Stats {
	table := m.table
	table.mu.Lock()
	defer table.mu.Unlock()
	stats := Stats{
		Stored:     table.enforced.Len(),
		Pending:    table.core.Pending(),
		Dropped:    table.enforced.Dropped(),
		Whole:      min(time.Since(time.UnixMilli(table.enforced.CompleteSince())), table.Window),
		MemoryFill: table.core.Fill(),
	}
	if table.journal != nil {
		stats.Errors = table.journal.Errors()
	}
	return stats
}

// saveUnchecked records that the memory lacks ids of a topic up to now, for checkedSince.
func (m *memoryStore) saveUnchecked(topicID kafkaid.TopicID) {
	m.table.mu.Lock()
	defer m.table.mu.Unlock()
	m.uncheckedAt.Put(topicID, time.Now().UnixMilli())
}

// checkedSince returns since when the memory has the id of every write to b's topic, for the status. A write without a check
// moves that time on, and so does a forgotten id. It is now if the rule was removed.
func (m *memoryStore) checkedSince(_ context.Context, b *Batch, _ *watchedTopic) int64 {
	m.table.mu.Lock()
	defer m.table.mu.Unlock()
	since, isRuled := m.ruleWholeSince(b)
	if !isRuled {
		return time.Now().UnixMilli()
	}
	uncheckedAt, _ := m.uncheckedAt.Get(b.TopicID)
	return max(uncheckedAt, since)
}

// ruleWholeSince returns the time since which the memory has all ids of a batch's rule. isRuled is false if the rule was removed.
// The lock is held.
func (m *memoryStore) ruleWholeSince(b *Batch) (since int64, isRuled bool) {
	all := m.table.Rules().all
	for i := range all {
		if &all[i] == b.Rule {
			return m.table.shareOf(i).CompleteSince(), true
		}
	}
	return 0, false
}

// count returns how many ids a rule's share holds.
func (m *memoryStore) count(share *ids.Share) int { return share.Len() }

// completeSince returns 0, for "always": unlike a server, the memory is never wiped. Each share knows what it has forgotten.
func (m *memoryStore) completeSince(int64) int64 { return 0 }

// wholeSince returns since when a rule has all ids. own is that time for its share, and topics for each topic. The latest counts.
func (m *memoryStore) wholeSince(own int64, topics []int64) int64 {
	return slices.Max(append(topics, own))
}

// beforeNewRules does nothing. Each share knows what it has forgotten, so a longer window can't seem whole too early.
func (m *memoryStore) beforeNewRules(int64) {}

// startsWithin limits Stats.IsStarting, since a topic may never be read.
const startsWithin = time.Minute

// stats returns the server's counters, and how far back it has all ids. Once all topics are read into it, that can be longer
// than the server itself says. isListed is false while filled may lack some topics.
func (s *sharedStore) stats(filled []filling.State, isListed bool) Stats {
	table, server := s.table, s.server.Stats()
	stats := Stats{
		Stored:      server.Near,
		Whole:       server.Whole,
		StoreErrors: server.Errors,
		StoreDown:   server.Down,
		StoreLost:   server.Lost,
		StoreLosses: server.Losses,
		StoreFill:   server.Fill,
	}
	isRead := isListed && len(filled) > 0
	readBack := table.Window // how far back the reading has brought all ids
	for _, t := range filled {
		isRead = isRead && t.IsWhole
		// Kafka may have deleted records of the window before they were read. Their ids are missing, up to LacksUntil.
		if wholeFor := time.Since(time.UnixMilli(t.LacksUntil)); wholeFor.Milliseconds() < t.Window {
			readBack = min(readBack, wholeFor)
		}
	}
	if isRead {
		stats.Whole = max(stats.Whole, readBack)
	}
	isNew := time.Since(time.UnixMilli(table.startedAt)) < startsWithin
	isUnknown := stats.Whole == 0
	mayGrowByReading := table.Rebuild && !isRead && stats.Whole < table.Window
	stats.IsStarting = isNew && (isUnknown || mayGrowByReading) // a value that is too low would look like a loss of ids
	return stats
}

// saveUnchecked tells all Oncegates that the store lacks ids of a topic up to now; see checkedSince.
func (s *sharedStore) saveUnchecked(topicID kafkaid.TopicID) { s.server.SaveUnchecked(topicID) }

// checkedSince returns since when the server has the id of every write to b's topic, for the status, or now if nobody knows.
//
// It also starts that time on the server, but only once this process has had a batch for the topic: until then, producers may
// bypass Oncegate. While the topic is idle, the server is asked less and less often, and t keeps its last answer.
func (s *sharedStore) checkedSince(ctx context.Context, b *Batch, t *watchedTopic) int64 {
	now := time.Now().UnixMilli()
	epoch, isUp := redisstore.EpochOf(s.server)
	isIdle := !t.hasBatch
	if isUp && isIdle && !t.looks.IsDue(epoch.Number, t.terms.Window, now) {
		return min(t.checkedSince, now)
	}
	t.looks.Note(epoch.Number, now)
	read := redisstore.PeekChecked // only reads
	if t.isWritten {
		read = redisstore.ReadChecked // also sets a missing time
	}
	enforced := redisstore.Enforced{Topic: b.TopicID, Identity: b.Rule.identityDigest(), Window: s.table.WindowOf(b.Rule)}
	since := read(ctx, s.server, enforced)
	t.checkedSince = since
	if since >= now {
		t.checkedSince = math.MaxInt64 // later calls return their own present, until the server is asked again
	}
	return since
}

// count returns −1, since the server does not tell how many ids one rule has.
func (s *sharedStore) count(*ids.Share) int { return -1 }

// completeSince returns since when the server has lost no data, or now if nobody knows. No rule is whole from before that.
func (s *sharedStore) completeSince(now int64) int64 { return cmp.Or(s.server.Stats().Since, now) }

// wholeSince returns since when a rule has all ids: the latest of its topics' times. own is that time as this process knows it.
// It counts only if there are no topics, since other Oncegates may have had the rule for longer.
func (s *sharedStore) wholeSince(own int64, topics []int64) int64 {
	if len(topics) == 0 {
		return own
	}
	return slices.Max(topics)
}

// beforeNewRules notes for each rule that the server has forgotten the ids from before its old window. Say 1h grows to 24h: the
// status must still say that only 1h is known.
func (s *sharedStore) beforeNewRules(now int64) {
	for _, share := range s.table.enforced.Shares() {
		share.SetCompleteSince(max(share.CompleteSince(), now-share.Window))
	}
}
