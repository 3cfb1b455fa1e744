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

// This file is the store that several Oncegates share. A lookup claims a batch's ids in the server. The batch then gets its own
// ids.Table, Batch.Known, which knows only the server's answers about these ids.
//
// The server also counts the writers of each slot. The batch that has claimed a slot is its first writer. A slot without writers
// can be closed: it stays empty, and its ids are free again. An id's "window" is how long it is remembered.

// sharedStore is the store of several Oncegates. The ids are in a server that speaks the Redis protocol.
type sharedStore struct {
	table    *Table
	server   *redisstore.Store
	searches recent.Map[ids.Slot, int] // the number of failed searches; guarded by Table.mu
	attempts attempts
}

// ErrStoreDown is wrapped by each error that comes from a shared store that is down or full.
var ErrStoreDown = redisstore.ErrDown

// open prepares the store, and arranges that this process's barriers are restored if the server loses data.
func (s *sharedStore) open() error {
	s.searches.Min = maxRemembered / 2 // the map holds up to twice its Min
	s.server.SetOwnBarriers(s.ownBarriers)
	s.table.makeEnforcedMemory(1) // room for one id, since this memory holds only the rules' windows
	return nil
}

func (s *sharedStore) shutDown() { s.server.Close() }

// LookUp claims the free ids of some batches for their NewSlots, and builds each batch's table from the server's answers. One
// request does both, so that two Oncegates can't both take an id for new.
//
// It fails if the server is down, unless the user has chosen Config.Forward. Then the records that are not known to be stored
// have their ids removed, so that they are written without a check. unchecked is their number.
func (s *sharedStore) LookUp(ctx context.Context, all []*Batch, beginWait BeginWait) (unchecked int, err error) {
	endWait := beginWait() // so that Kafka is not blamed for this time
	defer endWait()
	now := time.Now().UnixMilli()
	claims := make([]*redisstore.Batch, len(all))
	for i, b := range all {
		s.table.openEarly(b) // the barriers of its tombstones reach the server during the lookup
		claims[i] = &redisstore.Batch{Records: b.recordsToClaim(), Slot: b.NewSlot, At: now, Window: s.table.windowInStore(b)}
		claims[i].NeedsAnswer = !s.table.Forward // nothing is written after a failed claim, so it is withdrawn
		claims[i].IsFilled = s.table.Rebuild     // lost ids are read back from Kafka, so the claim must reveal a loss
		claims[i].LeavesSummary = b.LacksRead    // a retry can't read the slot, so it needs a digest of the claimed ids
	}
	err = s.server.Claim(ctx, claims)
	isDown := err != nil
	if isDown && (!s.table.Forward || ctx.Err() != nil) {
		for i, b := range all {
			b.Claimed = claims[i].Unsure // the claim may have reached the server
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
		b.hasRepeats = slices.ContainsFunc(held, func(h ids.Held) bool {
			isClaimed := h.At != 0
			isPendingElsewhere := isClaimed && h.Slot != b.NewSlot
			return h.Stored || isPendingElsewhere
		})
		b.LookedUp = true
		b.LookedUpAt = now
		b.epochOfClaim = redisstore.ClaimedIn(claims[i])
		b.Known, b.Claimed = ids.Shared(b.Records, held, b.NewSlot)
		b.Claimed = b.Claimed || claims[i].Unsure
		if b.Claimed {
			b.unusedSlots = append(b.unusedSlots, b.NewSlot)
		}
	}
	return unchecked, nil
}

// identify tells a new batch that the store is shared, before its ids are read. That matters if an idempotent client sends
// records without ids: they get ids from their sequence numbers. The log does not show which of several equal records it holds,
// so equal ones are then recognised only in a retry of the same batch.
func (s *sharedStore) identify(id *records.Identity) { id.Shared = true }

// beginTurn notes which records have no id, before the verdict may make up ids for them. NextTurn can then remove these synthetic
// ids, which must never reach a lookup.
func (s *sharedStore) beginTurn(b *Batch) { b.withoutOwnID.note(b) }

// NextTurn prepares a batch for a further turn, and clears b.LookedUp if that needs a new lookup. It needs none if its next
// record is pending in a slot already. Each lookup claims a new slot, which might scatter the records over ever more slots. But
// isStale forces one: the batch has waited, so others may have stored or freed its ids.
func (s *sharedStore) NextTurn(b *Batch, isStale bool) {
	s.table.mu.Lock()
	s.table.replayRaced(b) // if another batch's "set k" has landed before our "delete k", ours is stored again
	s.table.mu.Unlock()
	b.withoutOwnID.removeSyntheticIDs(s.table, b)
	b.LookedUp = !isStale && b.canSkipLookup()
}

// Reconsider clears b.LookedUp if the batch must claim ids that have become free. Say its id 7 was pending with other content, so
// it was to be rejected. That slot has now turned out empty, and only a new lookup can claim 7. The batch keeps its lookup if its
// next record is pending already, or if a conflict still rejects it.
func (s *sharedStore) Reconsider(b *Batch) {
	b.LookedUp = b.canSkipLookup() || b.Known.Refuses(b.Records) != nil
}

// Undo drops a lookup before the batch waits for the store or for missing ids. It frees the claimed ids, which would otherwise
// stay pending in an unused slot.
func (s *sharedStore) Undo(ctx context.Context, b *Batch) {
	s.release(ctx, b)
	b.LookedUp = false
}

// Outage returns the server's last outage. Package hold decides by it whether a batch keeps waiting or fails.
func (s *sharedStore) Outage() hold.Outage { return redisstore.OutageOf(s.server) }

// AddWriter counts the batch as a writer of its verdict's slot, so that nobody frees ids that it may store. It reports whether
// the slot is still open. If the slot lies in another partition and has no writers, it is closed instead. The records then get
// a new slot, in the partition that their client has chosen.
func (s *sharedStore) AddWriter(ctx context.Context, b *Batch) (isOpen bool, err error) {
	slot := b.Verdict.Claim.Slot
	if isCounted := b.TakeUnusedSlot(slot); isCounted { // the batch has been a writer since it claimed the slot
		return true, nil
	}
	inOtherPartition := slot.Partition != b.NewSlot.Partition
	writers, err := s.changeWriters(ctx, b, slot, func(w ids.Writers) ids.Writers { return w.Join(inOtherPartition) })
	return writers != ids.Closed, err
}

// Tell takes the batch off the writers of a slot, if news says that no copy of it can be there. The ids can then become free, so
// that a corrected message can be stored. Tell reports whether ending.WasRefusedForGood has freed them.
//
// It ignores ending.SentNothing: this turn has sent nothing, but the next may. If the batch fails instead, Table.GiveUp leaves the
// slot.
func (s *sharedStore) Tell(ctx context.Context, b *Batch, news ending.News) (isFree bool) {
	switch c := b.Verdict.Claim; {
	case news == ending.WillSendNothing: // nothing was sent, and nothing will be: the batch is rejected or split
		s.release(ctx, b)
	case news == ending.WasRefusedForGood && c.Slot == b.NewSlot: // the broker has refused the write for good
		// Only the new slot is freed. An older one may be filled by a version of Oncegate that does not count its writers.
		return s.free(context.Background(), b, c.Slot, c.At)
	case news == ending.WasRefusedForGood, news == ending.WasRefused: // refused in an older slot, or only for now: the ids stay pending
		s.leave(b, c.Slot)
	}
	return false
}

// leaveUnused takes a failed batch off the writers of the slots that it has claimed and not written. Others can then close them.
func (s *sharedStore) leaveUnused(b *Batch) {
	for _, slot := range b.unusedSlots {
		s.leave(b, slot)
	}
}

// leave removes the batch from the writers of a slot, so that the slot can be closed once it has none. If the server is down,
// the batch stays counted, and the slot stays open; package redisstore logs that.
func (s *sharedStore) leave(b *Batch, slot ids.Slot) {
	s.changeWriters(context.Background(), b, slot, ids.Writers.Leave)
}

// Close closes the verdict's slot if it has no writers, and reports whether it is closed. The caller then knows that it is empty.
func (s *sharedStore) Close(ctx context.Context, b *Batch) (isClosed bool, err error) {
	writers, err := s.changeWriters(ctx, b, b.Verdict.Claim.Slot, ids.Writers.Close)
	return writers == ids.Closed, err
}

// release frees the ids that the batch has claimed for its NewSlot, and will not write there. They stay pending if
// another batch has begun to write one of them, or if the server is down.
func (s *sharedStore) release(ctx context.Context, b *Batch) {
	hasClaimed := b.TakeUnusedSlot(b.NewSlot)
	if !hasClaimed {
		return
	}
	s.free(ctx, b, b.NewSlot, b.LookedUpAt)
}

// free removes the batch from the writers of a slot. If it was the only one, free closes the slot, frees its ids, and returns
// true. at is the time of the batch's claim, in milliseconds. The server frees only ids that still have this claim.
func (s *sharedStore) free(ctx context.Context, b *Batch, slot ids.Slot, at int64) bool {
	writers, err := s.changeWriters(ctx, b, slot, func(w ids.Writers) ids.Writers { return w.Leave().Close() })
	if err != nil || writers != ids.Closed {
		return false
	}
	s.server.Free(&redisstore.Batch{Records: b.Records, Slot: slot, At: at})
	return true
}

// changeWriters changes the server's count of a slot's writers, and returns the new count, which may be ids.Closed. The change is
// atomic, so that one Oncegate can't close a slot while another joins its writers.
func (s *sharedStore) changeWriters(
	ctx context.Context, b *Batch, slot ids.Slot, change func(ids.Writers) ids.Writers,
) (ids.Writers, error) {
	count := redisstore.WriterCount{Slot: slot, Window: s.table.windowInStore(b), Change: change}
	err := s.server.CountWriters(ctx, &count)
	return count.Result, err
}

// Abandon gives up a slot that the batch can't reach or read, and returns how many records need a new one. Only this batch's table
// (b.Known) treats the slot as empty. The server keeps the ids pending until a second copy is stored. Say k=1 is in the slot, and
// k=2 came later. If the id of k=1 were free, another Oncegate would store its retry as new, and skip the repeat of k=2.
func (s *sharedStore) Abandon(b *Batch) int {
	b.noteUnresolvedSlot()
	s.table.SettleByFingerprints(b, nil, unknownOffset) // as if the slot held nothing
	return len(b.Verdict.Claim.Records())
}

// CountFailedSearch counts a search of the log that has not shown what a slot holds, and reports whether to give the slot up. It
// counts by slot, since each retry gets a new ids.Claim, whose count would start at 0.
func (s *sharedStore) CountFailedSearch(c *ids.Claim) bool {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	before, _ := s.searches.Get(c.Slot)
	c.Searches = before + 1
	s.searches.Put(c.Slot, c.Searches)
	return c.Searches >= receipts.MaxSearches
}

// IsExpired reports whether the ids in the verdict's slot were claimed more than a window ago, so that the batch's records are
// new messages. Such claims remain after a kill, since a client gets its success before the server is told. Unless the user
// relies on the window's end (Rule.EndsOnTime), no claim expires.
//
// A repeat that comes just before the expiry makes the id stored, which starts its window anew. So it may last for two windows.
func (s *sharedStore) IsExpired(b *Batch) bool {
	return b.Rule.EndsOnTime() && time.Since(time.UnixMilli(b.Verdict.Claim.At)) > s.table.windowInStore(b)
}

// save tells the server which ids of a finished claim are stored, and which are free, so that other Oncegates need not read the
// slot. An unresolved id is not freed: it stays pending in this slot until a later claim has stored its second copy.
// fromResponse says that the broker's response alone has decided, which allows a cheaper update. The lock is held.
func (s *sharedStore) save(b *Batch, c *ids.Claim, fromResponse bool) {
	window := s.table.windowInStore(b)
	if !b.isUnresolved(c.Slot) {
		s.server.Settle(b.Known, c, fromResponse, window, s.table.filledByIDsOf(b))
	}
	for _, earlier := range b.unresolved { // c may have stored second copies of the ids that are pending in these claims
		s.server.SettleStored(b.Known, earlier, window)
	}
}

// registerTopic does nothing. The server needs no window for a topic, since each claim carries its own.
func (s *sharedStore) registerTopic(kafkaid.TopicID, *Batch) {}
