package idtable

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/ids/hold"
	"github.com/oncegate/oncegate/internal/recent"
	"github.com/oncegate/oncegate/internal/store/redisstore"
	"github.com/oncegate/oncegate/proxy/retries/receipts"
)

// sharedStore is the KeyStore of several Oncegates. The ids are in a server that speaks the Redis protocol.
type sharedStore struct {
	k        *Keys
	server   *redisstore.Store
	searches recent.Map[keys.Slot, int] // the number of failed searches; guarded by Keys.mu
}

// ErrStoreDown is a part of each error that comes from a shared store that is down or full.
var ErrStoreDown = redisstore.ErrDown

// StoreOutage returns the last outage of the shared store. Ids in memory have none.
func (k *Keys) StoreOutage() hold.Outage {
	if k.Store == nil {
		return hold.Outage{}
	}
	return redisstore.OutageOf(k.Store)
}

func (s *sharedStore) open() error {
	s.searches.Min = maxRemembered / 2
	s.server.SetOwnMarks(s.ownMarks)
	s.k.makeTable(1) // the table holds only the rules' windows
	return nil
}

func (s *sharedStore) close() { s.server.Close() }

func (s *sharedStore) IsShared() bool { return true }

func (s *sharedStore) Prepare(ctx context.Context, all []*Batch, beforeWait func()) (unchecked int, err error) {
	beforeWait()
	now := time.Now().UnixMilli()
	claims := make([]*redisstore.Batch, len(all))
	for i, kb := range all {
		s.k.openEarly(kb)
		claims[i] = &redisstore.Batch{Records: kb.recordsToClaim(), Slot: kb.NewSlot, At: now, Window: s.k.WindowOf(kb.Rule)}
		claims[i].NeedsAnswer = !s.k.Forward
		claims[i].IsFilled = s.k.Rebuild
		claims[i].LeavesSummary = kb.LacksRead
	}
	err = s.server.Claim(ctx, claims)
	isDown := err != nil
	if isDown && (!s.k.Forward || ctx.Err() != nil) {
		for i, kb := range all {
			kb.Claimed = claims[i].Unsure
		}
		return 0, err
	}
	for i, kb := range all {
		held := claims[i].Held
		kb.addStored(held)
		if isDown {
			unchecked += kb.dropUnstoredIDs(held)
			s.NoteUnchecked(kb.TopicID)
		}
		kb.takeUnresolved(held, now)
		kb.hasRepeats = slices.ContainsFunc(held, func(h keys.Held) bool { return h.Stored || h.At != 0 && h.Slot != kb.NewSlot })
		kb.LookedUp = true
		kb.LookedUpAt = now
		kb.claimedIn = redisstore.ClaimedIn(claims[i])
		kb.Table, kb.Claimed = keys.Shared(kb.Records, held, kb.NewSlot)
		kb.Claimed = kb.Claimed || claims[i].Unsure
		if kb.Claimed {
			kb.UnusedSlots = append(kb.UnusedSlots, kb.NewSlot)
		}
	}
	return unchecked, nil
}

func (s *sharedStore) BeginTurn(kb *Batch) { kb.withoutDigest.note(kb) }

func (s *sharedStore) NextTurn(kb *Batch, isStale bool) {
	s.k.mu.Lock()
	s.k.repeatRaced(kb)
	s.k.mu.Unlock()
	kb.withoutDigest.reset(s.k, kb)
	kb.LookedUp = !isStale && kb.CanSkipLookup()
}

func (s *sharedStore) AddWriters(ctx context.Context, all []*Batch) (open []bool, err error) {
	counts := make([]redisstore.WriterCount, len(all))
	var changes []*redisstore.WriterCount
	for n, kb := range all {
		slot := kb.Verdict.Claim.Slot
		isCounted := kb.UseSlot(slot)
		if isCounted {
			continue
		}
		inOtherPartition := slot.Partition != kb.NewSlot.Partition
		join := func(w keys.Writers) keys.Writers { return w.Join(inOtherPartition) }
		counts[n] = redisstore.WriterCount{Slot: slot, Window: s.k.WindowOf(kb.Rule), Change: join}
		changes = append(changes, &counts[n])
	}
	err = s.server.CountWriters(ctx, changes...)
	for _, count := range counts {
		open = append(open, count.Result != keys.Closed)
	}
	return open, err
}

func (s *sharedStore) Refused(kb *Batch) { s.leave(kb, kb.Verdict.Claim.Slot) }

func (s *sharedStore) leaveUnused(kb *Batch) {
	for _, slot := range kb.UnusedSlots {
		s.leave(kb, slot)
	}
}

// leave removes the batch from the writers of a slot. If the server is down, the slot stays open; package redisstore
// logs that.
func (s *sharedStore) leave(kb *Batch, slot keys.Slot) {
	s.changeWriters(context.Background(), kb, slot, keys.Writers.Leave)
}

func (s *sharedStore) CloseSlot(ctx context.Context, kb *Batch) (closed bool, err error) {
	writers, err := s.changeWriters(ctx, kb, kb.Verdict.Claim.Slot, keys.Writers.Close)
	return writers == keys.Closed, err
}

// Release leaves the ids pending if another batch has begun to write one of them, or if the server is down.
func (s *sharedStore) Release(ctx context.Context, kb *Batch) {
	hasClaimed := kb.UseSlot(kb.NewSlot)
	if !hasClaimed {
		return
	}
	s.free(ctx, kb, kb.NewSlot, kb.LookedUpAt)
}

// Free frees only the batch's own slot. A release that does not count its writers may have filled an older one.
func (s *sharedStore) Free(kb *Batch) bool {
	c := kb.Verdict.Claim
	if c.Slot != kb.NewSlot {
		s.Refused(kb)
		return false
	}
	return s.free(context.Background(), kb, c.Slot, c.At)
}

// free removes the batch from the writers of a slot that it has claimed at a time. If it was the only one, free closes the
// slot, frees its ids, and returns true.
func (s *sharedStore) free(ctx context.Context, kb *Batch, slot keys.Slot, at int64) bool {
	writers, err := s.changeWriters(ctx, kb, slot, func(w keys.Writers) keys.Writers { return w.Leave().Close() })
	if err != nil || writers != keys.Closed {
		return false
	}
	s.server.Free(&redisstore.Batch{Records: kb.Records, Slot: slot, At: at})
	return true
}

func (s *sharedStore) changeWriters(ctx context.Context, kb *Batch, slot keys.Slot, change func(keys.Writers) keys.Writers) (keys.Writers, error) {
	count := redisstore.WriterCount{Slot: slot, Window: s.k.WindowOf(kb.Rule), Change: change}
	err := s.server.CountWriters(ctx, &count)
	return count.Result, err
}

// Abandon ends the whole claim, since the batch's table knows only the batch's own ids.
func (s *sharedStore) Abandon(kb *Batch) int {
	kb.noteUnresolvedSlot()
	s.k.NoteSlotFingerprints(kb, nil, unknownOffset)
	return len(kb.Verdict.Claim.Records())
}

// CountFailedSearch counts by slot, since each batch has its own claim for that slot.
func (s *sharedStore) CountFailedSearch(c *keys.Claim) bool {
	s.k.mu.Lock()
	defer s.k.mu.Unlock()
	before, _ := s.searches.Get(c.Slot)
	c.Searches = before + 1
	s.searches.Put(c.Slot, c.Searches)
	return c.Searches >= receipts.MaxSearches
}

// IsExpired can be true after a kill. A client gets its success before the server is told. If Oncegate dies
// in between, the ids stay pending.
//
// A repeat that finds such an id within its window marks it as stored, for another window. So it counts for at most twice
// the window. Under a rule that does not end on time, it always counts.
func (s *sharedStore) IsExpired(kb *Batch) bool {
	return kb.Rule.EndsOnTime() && time.Since(time.UnixMilli(kb.Verdict.Claim.At)) > s.k.WindowOf(kb.Rule)
}

func (s *sharedStore) stats() Stats {
	server := s.server.Stats()
	return Stats{
		Stored:      server.Near,
		Whole:       server.Whole,
		StoreErrors: server.Errors,
		StoreDown:   server.Down,
		StoreLost:   server.Lost,
		StoreFill:   server.Fill,
	}
}

func (s *sharedStore) save(kb *Batch, c *keys.Claim, fromResponse bool) {
	window := s.k.WindowOf(kb.Rule)
	if !kb.isUnresolved(c.Slot) {
		s.server.Settle(kb.Table, c, fromResponse, window)
	}
	for _, old := range kb.unresolved {
		s.server.SettleStored(kb.Table, old, window)
	}
}

// beforeNewRules notes that the server has forgotten what is older than each window. A longer window does
// not bring that back.
func (s *sharedStore) beforeNewRules(now int64) {
	for _, share := range s.k.enforced.Shares() {
		share.AddedSince(max(share.Whole(), now-share.Window))
	}
}

func (s *sharedStore) completeSince(now int64) int64 { return cmp.Or(s.server.Stats().Since, now) }

// enforced names a batch's topic and rule for the server.
func (s *sharedStore) enforced(kb *Batch) redisstore.Enforced {
	return redisstore.Enforced{Topic: kb.TopicID, Identity: kb.Rule.identityDigest(), Window: s.k.WindowOf(kb.Rule)}
}

func (s *sharedStore) NoteUnchecked(topicID [16]byte) { s.server.NoteUnchecked(topicID) }

// Withdraw has nothing to do. Keys.GiveUp removes the batch from the writers of the slots that it has claimed.
func (s *sharedStore) Withdraw(*Batch) {}

// registerTopic has nothing to do, since each claim carries its window.
func (s *sharedStore) registerTopic([16]byte, *Batch) {}
