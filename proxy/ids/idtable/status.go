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

// This file says how many ids each store has, and since when it has all of them.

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

// Stats returns how many ids are known. It returns zeros if table is nil.
func (table *Table) Stats() Stats {
	if table == nil {
		return Stats{}
	}
	filled, listed := table.filler.States()
	stats := table.status.stats(filled, listed != nil)
	stats.Rules = table.Rules().sum
	stats.Rebuilding = slices.ContainsFunc(filled, func(t filling.State) bool { return t.Holds || t.AwaitsLost })
	return stats
}

// SaveUnchecked records that records are written to a topic without a check of their ids.
func (table *Table) SaveUnchecked(topicID kafkaid.TopicID) { table.status.saveUnchecked(topicID) }

func (m *memoryStore) stats([]filling.State, bool) Stats {
	table := m.table
	table.mu.Lock()
	defer table.mu.Unlock()
	stats := Stats{
		Stored:     table.enforced.Len(),
		Pending:    table.core.Pending(),
		Dropped:    table.enforced.Dropped(),
		Whole:      min(time.Since(time.UnixMilli(table.enforced.Whole())), table.Window),
		MemoryFill: table.core.Fill(),
	}
	if table.journal != nil {
		stats.Errors = table.journal.Errors()
	}
	return stats
}

func (m *memoryStore) saveUnchecked(topicID kafkaid.TopicID) {
	m.table.mu.Lock()
	defer m.table.mu.Unlock()
	m.uncheckedAt.Put(topicID, time.Now().UnixMilli())
}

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
			return m.table.shareOf(i).Whole(), true
		}
	}
	return 0, false
}

func (m *memoryStore) count(share *ids.Share) int { return share.Len() }

// completeSince is 0, since each rule's share knows what it has lost.
func (m *memoryStore) completeSince(int64) int64 { return 0 }

func (m *memoryStore) wholeSince(own int64, topics []int64) int64 {
	return slices.Max(append(topics, own))
}

// beforeNewRules has nothing to do, since the shares take their ids along.
func (m *memoryStore) beforeNewRules(int64) {}

// startsWithin limits Stats.IsStarting, since a topic may never be read.
const startsWithin = time.Minute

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
	isRead, read := isListed && len(filled) > 0, table.Window
	for _, t := range filled {
		isRead = isRead && t.IsWhole
		if age := time.Since(time.UnixMilli(t.LacksUntil)); age.Milliseconds() < t.Window {
			read = min(read, age)
		}
	}
	if isRead {
		stats.Whole = max(stats.Whole, read)
	}
	isNew := time.Since(time.UnixMilli(table.startedAt)) < startsWithin
	isUnsure := stats.Whole == 0 || table.Rebuild && !isRead && stats.Whole < table.Window
	stats.IsStarting = isNew && isUnsure
	return stats
}

func (s *sharedStore) saveUnchecked(topicID kafkaid.TopicID) { s.server.SaveUnchecked(topicID) }

// checkedSince begins with the topic's first batch. Until then that time is only read, since the topic's producers may still write
// past Oncegate. Without a batch, the server is asked ever less often.
func (s *sharedStore) checkedSince(ctx context.Context, b *Batch, t *watchedTopic) int64 {
	now := time.Now().UnixMilli()
	epoch, isUp := redisstore.EpochOf(s.server)
	if isUp && !t.hasBatch && !t.looks.IsDue(epoch.Number, t.terms.Window, now) {
		return min(t.checkedSince, now)
	}
	t.looks.Note(epoch.Number, now)
	read := redisstore.PeekChecked
	if t.isWritten {
		read = redisstore.ReadChecked
	}
	since := read(ctx, s.server, redisstore.Enforced{Topic: b.TopicID, Identity: b.Rule.identityDigest(), Window: s.table.WindowOf(b.Rule)})
	t.checkedSince = since
	if since >= now {
		t.checkedSince = math.MaxInt64
	}
	return since
}

func (s *sharedStore) count(*ids.Share) int { return -1 }

func (s *sharedStore) completeSince(now int64) int64 { return cmp.Or(s.server.Stats().Since, now) }

// wholeSince prefers the topics' times, since other Oncegates may have had the rule for longer than this one.
func (s *sharedStore) wholeSince(own int64, topics []int64) int64 {
	if len(topics) == 0 {
		return own
	}
	return slices.Max(topics)
}

// beforeNewRules notes that the server has forgotten what is older than each window. A longer window does not bring that back.
func (s *sharedStore) beforeNewRules(now int64) {
	for _, share := range s.table.enforced.Shares() {
		share.AddedSince(max(share.Whole(), now-share.Window))
	}
}
