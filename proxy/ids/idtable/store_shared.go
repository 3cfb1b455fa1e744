package idtable

import (
	"context"
	"slices"
	"time"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/dedup/turn/ending"
	"github.com/oncegate/oncegate/internal/ids/hold"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/recent"
	"github.com/oncegate/oncegate/internal/store/redisstore"
	"github.com/oncegate/oncegate/proxy/retries/receipts"
)

// sharedStore is the store of several Oncegates. The ids are in a server that speaks the Redis protocol.
type sharedStore struct {
	table    *Table
	server   *redisstore.Store
	searches recent.Map[ids.Slot, int] // the number of failed searches; guarded by Table.mu
	attempts attempts
}

// ErrStoreDown is a part of each error that comes from a shared store that is down or full.
var ErrStoreDown = redisstore.ErrDown

func (s *sharedStore) open() error {
	s.searches.Min = maxRemembered / 2
	s.server.SetOwnBarriers(s.ownBarriers)
	s.table.makeTable(1) // the table holds only the rules' windows
	return nil
}

func (s *sharedStore) shutDown() { s.server.Close() }

func (s *sharedStore) LookUp(ctx context.Context, all []*Batch, wait BeginWait) (unchecked int, err error) {
	defer wait()()
	now := time.Now().UnixMilli()
	claims := make([]*redisstore.Batch, len(all))
	for i, b := range all {
		s.table.openEarly(b)
		claims[i] = &redisstore.Batch{Records: b.recordsToClaim(), Slot: b.NewSlot, At: now, Window: s.table.WindowOf(b.Rule)}
		claims[i].NeedsAnswer = !s.table.Forward
		claims[i].IsFilled = s.table.Rebuild
		claims[i].LeavesSummary = b.LacksRead
	}
	err = s.server.Claim(ctx, claims)
	isDown := err != nil
	if isDown && (!s.table.Forward || ctx.Err() != nil) {
		for i, b := range all {
			b.Claimed = claims[i].Unsure
		}
		return 0, err
	}
	for i, b := range all {
		held := claims[i].Held
		b.addStored(held)
		if isDown {
			unchecked += b.dropUnstoredIDs(held)
			s.saveUnchecked(b.TopicID)
		}
		b.takeUnresolved(held, now)
		b.hasRepeats = slices.ContainsFunc(held, func(h ids.Held) bool { return h.Stored || h.At != 0 && h.Slot != b.NewSlot })
		b.LookedUp = true
		b.LookedUpAt = now
		b.claimedIn = redisstore.ClaimedIn(claims[i])
		b.Known, b.Claimed = ids.Shared(b.Records, held, b.NewSlot)
		b.Claimed = b.Claimed || claims[i].Unsure
		if b.Claimed {
			b.unusedSlots = append(b.unusedSlots, b.NewSlot)
		}
	}
	return unchecked, nil
}

func (s *sharedStore) identify(id *records.Identity) { id.Shared = true }

func (s *sharedStore) beginTurn(b *Batch) { b.withoutDigest.note(b) }

func (s *sharedStore) NextTurn(b *Batch, isStale bool) {
	s.table.mu.Lock()
	s.table.repeatRaced(b)
	s.table.mu.Unlock()
	b.withoutDigest.reset(s.table, b)
	b.LookedUp = !isStale && b.canSkipLookup()
}

// Reconsider keeps the lookup if the batch is still refused, or needs no new claim.
func (s *sharedStore) Reconsider(b *Batch) {
	b.LookedUp = b.canSkipLookup() || b.Known.Refuses(b.Records) != nil
}

func (s *sharedStore) Undo(ctx context.Context, b *Batch) {
	s.release(ctx, b)
	b.LookedUp = false
}

func (s *sharedStore) Outage() hold.Outage { return redisstore.OutageOf(s.server) }

func (s *sharedStore) AddWriter(ctx context.Context, b *Batch) (isOpen bool, err error) {
	slot := b.Verdict.Claim.Slot
	if isCounted := b.UseSlot(slot); isCounted {
		return true, nil
	}
	inOtherPartition := slot.Partition != b.NewSlot.Partition
	writers, err := s.changeWriters(ctx, b, slot, func(w ids.Writers) ids.Writers { return w.Join(inOtherPartition) })
	return writers != ids.Closed, err
}

// Tell does nothing for ending.Withdraw. Table.GiveUp removes the batch from the writers of the slots that it has claimed.
func (s *sharedStore) Tell(ctx context.Context, b *Batch, news ending.News) (isFree bool) {
	switch c := b.Verdict.Claim; {
	case news == ending.Release:
		s.release(ctx, b)
	case news == ending.Free && c.Slot == b.NewSlot: // an older slot may be filled by a release that does not count its writers
		return s.free(context.Background(), b, c.Slot, c.At)
	case news == ending.Free, news == ending.Leave:
		s.leave(b, c.Slot)
	}
	return false
}

func (s *sharedStore) leaveUnused(b *Batch) {
	for _, slot := range b.unusedSlots {
		s.leave(b, slot)
	}
}

// leave removes the batch from the writers of a slot. If the server is down, the slot stays open; package redisstore
// logs that.
func (s *sharedStore) leave(b *Batch, slot ids.Slot) {
	s.changeWriters(context.Background(), b, slot, ids.Writers.Leave)
}

func (s *sharedStore) Close(ctx context.Context, b *Batch) (isClosed bool, err error) {
	writers, err := s.changeWriters(ctx, b, b.Verdict.Claim.Slot, ids.Writers.Close)
	return writers == ids.Closed, err
}

// release frees the ids that the batch has claimed for its NewSlot, and will not write there. They stay pending if
// another batch has begun to write one of them, or if the server is down.
func (s *sharedStore) release(ctx context.Context, b *Batch) {
	hasClaimed := b.UseSlot(b.NewSlot)
	if !hasClaimed {
		return
	}
	s.free(ctx, b, b.NewSlot, b.LookedUpAt)
}

// free removes the batch from the writers of a slot that it has claimed at a time. If it was the only one, free closes the
// slot, frees its ids, and returns true.
func (s *sharedStore) free(ctx context.Context, b *Batch, slot ids.Slot, at int64) bool {
	writers, err := s.changeWriters(ctx, b, slot, func(w ids.Writers) ids.Writers { return w.Leave().Close() })
	if err != nil || writers != ids.Closed {
		return false
	}
	s.server.Free(&redisstore.Batch{Records: b.Records, Slot: slot, At: at})
	return true
}

func (s *sharedStore) changeWriters(ctx context.Context, b *Batch, slot ids.Slot, change func(ids.Writers) ids.Writers) (ids.Writers, error) {
	count := redisstore.WriterCount{Slot: slot, Window: s.table.WindowOf(b.Rule), Change: change}
	err := s.server.CountWriters(ctx, &count)
	return count.Result, err
}

// Abandon ends the whole claim, since the batch's table knows only the batch's own ids.
func (s *sharedStore) Abandon(b *Batch) int {
	b.noteUnresolvedSlot()
	s.table.SettleByFingerprints(b, nil, unknownOffset)
	return len(b.Verdict.Claim.Records())
}

// CountFailedSearch counts by slot, since each batch has its own claim for that slot.
func (s *sharedStore) CountFailedSearch(c *ids.Claim) bool {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	before, _ := s.searches.Get(c.Slot)
	c.Searches = before + 1
	s.searches.Put(c.Slot, c.Searches)
	return c.Searches >= receipts.MaxSearches
}

// IsExpired can be true after a kill. A client gets its success before the server is told. If Oncegate dies
// in between, the ids stay pending.
//
// A repeat that finds such an id within its window records it as stored, for another window. So it counts for at most twice
// the window. Under a rule that does not end on time, it always counts.
func (s *sharedStore) IsExpired(b *Batch) bool {
	return b.Rule.EndsOnTime() && time.Since(time.UnixMilli(b.Verdict.Claim.At)) > s.table.WindowOf(b.Rule)
}

func (s *sharedStore) save(b *Batch, c *ids.Claim, fromResponse bool) {
	window := s.table.WindowOf(b.Rule)
	if !b.isUnresolved(c.Slot) {
		s.server.Settle(b.Known, c, fromResponse, window)
	}
	for _, old := range b.unresolved {
		s.server.SettleStored(b.Known, old, window)
	}
}

// registerTopic has nothing to do, since each claim carries its window.
func (s *sharedStore) registerTopic(kafkaid.TopicID, *Batch) {}
