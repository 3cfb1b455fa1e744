package idtable

import (
	"context"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/dedup/replay"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
)

// KeyStore keeps the ids of stored and pending records. There are two:
//
//   - In memory (store_memory.go), all batches share one ids.Table, and a verdict claims their ids.
//   - In a shared store (store_shared.go), the lookup claims the ids. Each batch then gets a ids.Table
//     of its own, which knows only the store's responses.
//
// Unless a method names another slot, it is about the slot of the batch's verdict.
type KeyStore interface {
	// IsShared reports whether other Oncegates use the same ids.
	IsShared() bool

	// Prepare makes some batches ready for a verdict, by setting their Lookup. They must have their NewSlot. The
	// store in memory only gives them its table. The shared store fetches their ids, and claims the new ones.
	//
	// It calls beforeWait before it waits. With Config.Forward, it returns how many records get stored unchecked
	// because the store is down. Lookup.Claimed is set after an error, too.
	Prepare(ctx context.Context, all []*Batch, beforeWait func()) (unchecked int, err error)
	// BeginTurn is called before a batch is submitted. A batch takes one turn for each slot into which it writes.
	BeginTurn(b *Batch)
	// NextTurn is called after a turn that is not the last. It clears LookedUp if the next turn needs a lookup.
	// isStale says that other batches may have stored or freed the batch's ids meanwhile.
	NextTurn(b *Batch, isStale bool)

	// AddWriters counts each batch as a writer of its slot, before it writes there. It reports whether the slots are
	// still open; see ids.Writers.
	AddWriters(ctx context.Context, all []*Batch) (open []bool, err error)
	// WritesAllClaimed reports whether a verdict that is not Sure writes all records that were claimed for its slot.
	WritesAllClaimed(ctx context.Context, b *Batch) (bool, error)
	// Refused records that a broker has refused the only copy that the batch has written into the slot. It
	// must be called before the client gets the error, and it may wait.
	Refused(b *Batch)
	// Free is Refused for a batch whose records may never come again. If nobody else has written into the slot, the
	// slot's ids are free when Free returns true.
	Free(b *Batch) bool
	// Withdraw cancels a verdict for which AddWriters was not called.
	Withdraw(b *Batch)
	// CloseSlot closes the slot if it has no writers, and reports whether it is closed.
	CloseSlot(ctx context.Context, b *Batch) (closed bool, err error)
	// Release frees the ids that a batch has claimed for its NewSlot, and will not write there.
	Release(ctx context.Context, b *Batch)
	// Abandon gives up a slot that the batch can't reach or read, and returns how many records need a new one.
	Abandon(b *Batch) int
	// CountFailedSearch counts a search that has not shown what the slot holds. It reports whether to give up.
	CountFailedSearch(c *ids.Claim) (giveUp bool)
	// IsExpired reports whether the slot's ids have been pending for longer than their window. The batch's
	// records are then new messages.
	IsExpired(b *Batch) bool

	// OwnsSlot reports whether the batch has claimed the slot itself. Otherwise it is a rival; see rivals.go.
	OwnsSlot(b *Batch) bool
	// AddRival is called before a rival writes.
	AddRival(b *Batch)
	// Rivals is for a batch that has written into its own slot. The result reports whether the slot may hold a rival's
	// record for an id.
	Rivals(ctx context.Context, owner *Batch) func(ids.ID) bool

	open() error
	close()
	stats() Stats
	// leaveUnused removes the batch from the writers of its UnusedSlots.
	leaveUnused(b *Batch)
	// readBarriers gets the barriers that barrierOf needs.
	readBarriers(ctx context.Context, all []*Batch) error
	// SaveUnchecked records that records are written to a topic without a check of their ids.
	SaveUnchecked(topicID kafkaid.TopicID)

	// The following are called with Table.mu held.

	// registerTopic tells the store the name and the window of the topic with this id.
	registerTopic(topicID kafkaid.TopicID, b *Batch)
	// save saves the outcome of a claim that is over. For fromResponse, see Table.settle.
	save(b *Batch, c *ids.Claim, fromResponse bool)
	// beforeNewRules is called before the rules' shares of the memory change.
	beforeNewRules(now int64)
	// completeSince returns the time since which the store itself has lost no id, in milliseconds.
	completeSince(now int64) int64
	// barrierOf returns the barrier of a record key in the batch's partition.
	barrierOf(b *Batch, recordKey uint64) replay.Barrier
	// saveBarriers saves some openings or some closings. Table.barriers has them already.
	saveBarriers(b *Batch, all []replay.Change)
	// saveUnresolved saves that some free ids are unresolved, for the next process.
	saveUnresolved(b *Batch, ids []replay.ShortID)
}
