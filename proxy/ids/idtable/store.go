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
// Unless a method names another slot, it is about the slot of the batch's verdict.

// BeginWait is called before a store waits for its server. It returns what must be called afterwards.
type BeginWait func() (end func())

// Lookups prepares a batch for its verdicts.
type Lookups interface {
	// BeginAttempt is called before a batch's first lookup. It returns another batch's attempt if this one should wait for that,
	// and call again. Otherwise it may return the batch's own. done is closed when the batch has its result.
	BeginAttempt(b *Batch, done <-chan struct{}) (own, other *Attempt)
	// LookUp makes some batches ready for a verdict. Each must have its NewSlot. With Config.Forward, it returns how many records
	// get stored unchecked because the store is down.
	LookUp(ctx context.Context, all []*Batch, wait BeginWait) (unchecked int, err error)
	// NextTurn is called after a turn that is not the last, and finds out whether the batch needs another lookup. isStale says
	// that other batches may have stored or freed its ids meanwhile.
	NextTurn(b *Batch, isStale bool)
	// Reconsider is NextTurn for a batch that was to be refused, and has learnt what a slot of its conflicts holds.
	Reconsider(b *Batch)
	// Undo drops a batch's lookup. The ids that it has claimed for its NewSlot are free, unless somebody has begun to write them.
	Undo(ctx context.Context, b *Batch)
	// Outage returns the store's last outage.
	Outage() hold.Outage
}

// Slots counts who writes into a slot, so that ids are freed only if no copy can be there.
type Slots interface {
	// AddWriter counts the batch as a writer, before it writes. It reports whether the slot is still open; see ids.Writers.
	AddWriter(ctx context.Context, b *Batch) (isOpen bool, err error)
	// Tell passes on how a turn has ended. It must be called before the client gets an error, and it may wait. After ending.Free,
	// it reports whether the slot's ids are free.
	Tell(ctx context.Context, b *Batch, news ending.News) (isFree bool)
	// Close closes the slot if it has no writers, and reports whether it is closed.
	Close(ctx context.Context, b *Batch) (isClosed bool, err error)
	// WritesAllClaimed reports whether a verdict that is not Sure writes all records that were claimed for its slot.
	WritesAllClaimed(ctx context.Context, b *Batch) (bool, error)
	// IsExpired reports whether the slot's ids have been pending for longer than their window. The batch's records are then new
	// messages.
	IsExpired(b *Batch) bool
	// CountFailedSearch counts a search that has not shown what the slot holds. It reports whether to give up.
	CountFailedSearch(c *ids.Claim) (giveUp bool)
	// Abandon gives up a slot that the batch can't reach or read, and returns how many records need a new one.
	Abandon(b *Batch) int
}

// Rivals knows who else writes into a batch's slot; see dedup/turn.
type Rivals interface {
	// OwnsSlot reports whether the batch has claimed the slot itself. Otherwise it is a rival.
	OwnsSlot(b *Batch) bool
	// Add is called before a rival writes.
	Add(b *Batch)
	// Known returns what this process knows of the slot's writes. It does not wait.
	Known(b *Batch) ids.Rivalry
	// Ask is for a batch that has written into its own slot. The result reports whether the slot may hold a rival's record for an
	// id. It may take a round trip.
	Ask(ctx context.Context, owner *Batch) func(ids.ID) bool
}

// claims follows the claims that the core makes and ends.
type claims interface {
	// identify completes the identity with which a batch's ids are read.
	identify(id *records.Identity)
	// beginTurn is called before a batch's first verdict in each turn.
	beginTurn(b *Batch)
	// sending is called before the records of a verdict are written.
	sending(b *Batch)
	// leaveUnused removes the batch from the writers of the slots that it has claimed, and not written into.
	leaveUnused(b *Batch)
	// registerTopic tells the store the name and the window of the topic with this id. The lock is held.
	registerTopic(topicID kafkaid.TopicID, b *Batch)
	// save saves the outcome of a claim that is over. For fromResponse, see Table.settle. The lock is held.
	save(b *Batch, c *ids.Claim, fromResponse bool)
}

// lastValues keeps what dedup/replay needs for the last value of a record key. But for readBarriers, the lock is held.
type lastValues interface {
	// readBarriers gets the barriers that barrierOf needs.
	readBarriers(ctx context.Context, all []*Batch, wait BeginWait) error
	// barrierOf returns the barrier of a record key in the batch's partition.
	barrierOf(b *Batch, recordKey uint64) replay.Barrier
	// saveBarriers saves some openings or some closings. Table.barriers has them already.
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
	// peek is Table.Peek for the entries that the process does not hold itself.
	peek(ctx context.Context, b *Batch, recordKey uint64) (*redisstore.Entry, error)
	// epoch changes whenever the store may have lost ids.
	epoch() uint64
}

// status says how many ids the store has, and since when it has all. Times are in milliseconds.
type status interface {
	// stats takes the states of the topics that are filled. isListed is false until these are known.
	stats(filled []filling.State, isListed bool) Stats
	// saveUnchecked records that records are written to a topic without a check of their ids.
	saveUnchecked(topicID kafkaid.TopicID)
	// checkedSince returns since when all writes to a batch's topic were checked.
	checkedSince(ctx context.Context, b *Batch, t *watchedTopic) int64

	// For the following, the lock is held.

	// count returns how many ids an enforced rule has, or −1 if the store does not tell.
	count(share *ids.Share) int
	// completeSince returns since when the store itself has lost no id.
	completeSince(now int64) int64
	// wholeSince returns since when a rule has all ids, given that time for this process, and for each of its topics.
	wholeSince(own int64, topics []int64) int64
	// beforeNewRules is called before the rules' shares of the memory change.
	beforeNewRules(now int64)
}

// refills lets package filling read ids from their topics into the store.
type refills interface {
	// fillingConfig returns the filler's settings, without the rules.
	fillingConfig() filling.Config
	// takes reports whether a topic is read, as far as its rule tells.
	takes(t *filling.Topic) bool
	// takesLastValues reports whether a topic is read on which the last value of a record key counts.
	takesLastValues() bool
	// followClock is called at each sweep. The lock is held.
	followClock(now int64)
}

// store is what each of the two implements. Only Table.use sees it whole.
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
