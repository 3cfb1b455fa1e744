package idtable

import (
	"context"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/dedup/replay"
	"github.com/oncegate/oncegate/dedup/turn/ending"
	"github.com/oncegate/oncegate/internal/ids/filling"
	"github.com/oncegate/oncegate/internal/ids/filling/refill"
	"github.com/oncegate/oncegate/internal/ids/hold"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/store/redisstore"
)

// A store keeps the ids of stored and pending records. There are two, and each caller has a small interface to both:
//
//   - In memory (store_memory.go), all batches share one ids.Table, and a verdict claims their ids.
//   - In a shared store (store_shared.go), the lookup claims the ids. Each batch then gets an ids.Table of its own, which knows
//     only the store's answers.
//
// They don't share one protocol, since the memory knows more: all ids of a slot, and who has written what into it.
//
// Unless a method names another slot, it is about the slot of the batch's verdict. "The lock" is Table.mu. An id's "window" is
// how long it is remembered. The store's "epoch" is a number that changes whenever the store may have lost ids.

// BeginWait records that a write waits for the store's server, so that Kafka is not blamed for that time. Call end afterwards.
type BeginWait func() (end func())

// Lookups finds out whether the ids of a batch are free, pending or stored. Each verdict needs such a lookup.
type Lookups interface {
	// BeginAttempt keeps two batches from claiming the same ids at once, which would double the store's work. It returns other if
	// the batch should wait for that attempt, and then call again. Otherwise it may return own, for which later batches wait.
	// Call it before the batch's first lookup, and close done when the batch has its result.
	BeginAttempt(b *Batch, done <-chan struct{}) (own, other *Attempt)
	// LookUp gives each batch a table that knows its ids, in Batch.Known. Each batch must have its NewSlot. With Config.Forward,
	// an outage of the store is no error, and unchecked is the number of records that get stored without a check.
	LookUp(ctx context.Context, all []*Batch, wait BeginWait) (unchecked int, err error)
	// NextTurn prepares a batch for a further turn, and clears Batch.LookedUp if that needs another lookup. isStale says that
	// other batches may have stored or freed its ids meanwhile.
	NextTurn(b *Batch, isStale bool)
	// Reconsider prepares a batch that was to be refused for a new verdict. The batch has conflicted with pending ids, and has
	// now learnt what their slot holds. Reconsider clears Batch.LookedUp if the new verdict needs another lookup.
	Reconsider(b *Batch)
	// Undo drops a batch's lookup. The ids that it has claimed for its NewSlot are free, unless somebody has begun to write them.
	Undo(ctx context.Context, b *Batch)
	// Outage returns the store's last outage. Package hold decides by it whether a batch keeps waiting or fails.
	Outage() hold.Outage
}

// Slots counts who writes into a slot, so that ids are freed only if no copy can be there.
type Slots interface {
	// AddWriter counts the batch as a writer of the slot, before it writes. It reports whether the slot is still open. Nothing
	// may be written into a closed slot, since its ids are free again.
	AddWriter(ctx context.Context, b *Batch) (isOpen bool, err error)
	// Tell takes the batch off the slot's writers if news says that no copy of it can be there. It reports whether ending.WasRefusedForGood
	// has freed the slot's ids. It may wait, and must be called before the client gets an error.
	Tell(ctx context.Context, b *Batch, news ending.News) (isFree bool)
	// Close closes the slot if it has no writers, and reports whether it is closed. A closed slot is empty, and stays so.
	Close(ctx context.Context, b *Batch) (isClosed bool, err error)
	// WritesAllClaimed reports whether the verdict writes all records that were claimed for its slot. The broker's success then
	// proves what the slot holds, so a user without the right to read can retry. It is only for a verdict that is not Sure.
	WritesAllClaimed(ctx context.Context, b *Batch) (bool, error)
	// IsExpired reports whether the slot's ids have been pending for longer than their window. The batch's records are then new
	// messages.
	IsExpired(b *Batch) bool
	// CountFailedSearch counts a search that has not shown what the slot holds. It reports whether to give up.
	CountFailedSearch(c *ids.Claim) (giveUp bool)
	// Abandon gives up a slot that the batch can't reach or read, and returns how many records need a new one. These may be
	// stored twice, which is better than a loss.
	Abandon(b *Batch) int
}

// Rivals knows who else writes into a batch's slot. With a rival, the broker's success does not prove whose content is stored.
type Rivals interface {
	// OwnsSlot reports whether the batch has claimed the slot itself. Otherwise it is a rival.
	OwnsSlot(b *Batch) bool
	// Add records that the batch is a rival, before it writes. The batch that has claimed the slot learns that from Ask.
	Add(b *Batch)
	// Known returns how the slot's writes differ from each other, as far as this process knows. dedup/turn decides by that
	// whether the slot must be read back. It does not wait.
	Known(b *Batch) ids.Rivalry
	// Ask returns a function that reports whether the slot may hold a rival's record for an id. owner has claimed the slot, and
	// has written into it. Ask may take a round trip.
	Ask(ctx context.Context, owner *Batch) func(ids.ID) bool
}

// claims tells a store about each stage of a claim, from reading the ids to saving the outcome.
type claims interface {
	// identify adapts the settings with which a batch's ids are read to this store.
	identify(id *records.Identity)
	// beginTurn notes which records have no id, before the turn's verdict may give them synthetic ones.
	beginTurn(b *Batch)
	// sending remembers which ids the verdict's slot gets, before they are written.
	sending(b *Batch)
	// leaveUnused removes the batch from the writers of the slots that it has claimed, and not written into.
	leaveUnused(b *Batch)
	// registerTopic tells the store the name and the window of the topic with this id. The lock is held.
	registerTopic(topicID kafkaid.TopicID, b *Batch)
	// save saves which ids of a finished claim are stored, and which are free again. fromResponse says that the broker's response
	// alone has decided that. The lock is held.
	save(b *Batch, c *ids.Claim, fromResponse bool)
}

// lastValues keeps the barriers and the unresolved ids. dedup/replay needs them, so that each record key ends with the value that
// was sent last. The caller holds the lock, except for readBarriers.
type lastValues interface {
	// readBarriers fetches the barriers of some batches' repeats, so that barrierOf need not wait.
	readBarriers(ctx context.Context, all []*Batch, wait BeginWait) error
	// barrierOf returns the barrier of a record key in the batch's partition.
	barrierOf(b *Batch, recordKey uint64) replay.Barrier
	// saveBarriers saves changes that either all open barriers, or all close them. Table.barriers has them already.
	saveBarriers(b *Batch, all []replay.Change)
	// saveUnresolved saves that some free ids are unresolved, for the next process.
	saveUnresolved(b *Batch, free []replay.ShortID)
	// renewID makes a repeat of an idempotent producer count as new, so that it is stored again. It reports false if an earlier
	// attempt of the batch has done that.
	renewID(b *Batch, i int) (isFirst bool)
}

// entries finds the entries of ids, and claims nothing.
type entries interface {
	// find returns what the store holds for some ids, or nil for each that it lacks.
	find(ctx context.Context, wanted []refill.ID) ([]*ids.Held, error)
	// peek returns the shared store's entry for the first of a batch's records that has one, or nil. It also reads the barrier
	// of recordKey, unless that is 0. The memory store returns nil, since Table.Peek searches the memory itself.
	peek(ctx context.Context, b *Batch, recordKey uint64) (*redisstore.Entry, error)
	// epoch returns a number that changes whenever the store may have lost ids.
	epoch() uint64
}

// status says how many ids the store has, and since when it has all. Times are in milliseconds.
type status interface {
	// stats returns the store's figures. filled has the states of the topics whose ids are read from Kafka into the store.
	// isListed is false until these topics are known.
	stats(filled []filling.State, isListed bool) Stats
	// saveUnchecked notes that a topic gets records without a check of their ids. The store then no longer has all its ids.
	saveUnchecked(topicID kafkaid.TopicID)
	// checkedSince returns since when all writes to a batch's topic were checked.
	checkedSince(ctx context.Context, b *Batch, t *watchedTopic) int64

	// For the following, the lock is held.

	// count returns how many ids an enforced rule has, or −1 if the store does not tell.
	count(share *ids.Share) int
	// completeSince returns since when the store itself has lost no id. No rule can have all its ids from before that.
	completeSince(now int64) int64
	// wholeSince returns since when the store has all ids of a rule. own is what this process knows of that time for the whole
	// rule, and topics has one such time for each of the rule's topics.
	wholeSince(own int64, topics []int64) int64
	// beforeNewRules notes which ids the old rules' windows have ended, since a longer window does not bring them back.
	beforeNewRules(now int64)
}

// refills lets package filling read ids from their topics into the store. Here, "fill" is about the store, not about a slot.
type refills interface {
	// fillingConfig returns the filler's settings, without the rules.
	fillingConfig() filling.Config
	// wantsIDsOf reports whether this store wants a topic's ids read from Kafka, as far as the topic's rule tells.
	wantsIDsOf(t *filling.Topic) bool
	// readsCompactedTopics reports whether the store also wants the ids of a topic on which only a record key's last value counts.
	readsCompactedTopics() bool
	// followClock has topics read again whose ids were forgotten while the clock was ahead. Each sweep calls it, under the lock.
	followClock(now int64)
}

// store is all that memoryStore and sharedStore implement. Only Table.use sees it whole.
type store interface {
	Lookups
	Slots
	Rivals
	claims
	lastValues
	entries
	status
	refills

	open() error
	shutDown()
}

// use opens a store, and gives each of its interfaces to the table.
func (table *Table) use(s store) error {
	table.Lookups, table.Slots, table.Rivals = s, s, s
	table.claims, table.lastValues, table.entries, table.status, table.refills = s, s, s, s, s
	table.closeStore = s.shutDown
	return s.open()
}
