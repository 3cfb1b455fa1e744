// Package keyed connects the pure core dedup/keys with the proxy. It holds the rules, the lock, and
// the place where keys are kept. It knows no session.
package keyed

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/identity"
	"github.com/oncegate/oncegate/internal/journal"
	"github.com/oncegate/oncegate/internal/keystore"
	"github.com/oncegate/oncegate/internal/replay"
	"github.com/oncegate/oncegate/proxy/outcome"
	"github.com/oncegate/oncegate/proxy/topics"
	"github.com/oncegate/oncegate/upstream"
)

// Config says for which topics records are stored once by their key.
type Config struct {
	Rules  []Rule        // the first one that names a topic counts. If it is nil, no topic ever has keys
	Window time.Duration // how long a stored key is remembered, unless its rule says otherwise
	Bytes  int64         // memory for them
	// Rebuild reads the keys from the topics if the journal has none.
	Rebuild bool
	// Journal says where keys are noted; they are only in memory if its Dir is empty.
	Journal journal.Config
	// Store is shared with other Oncegates. If it is nil, keys are in memory.
	Store *keystore.Store
	// Forward stores records without looking for their keys while the store is down.
	Forward bool
	// Registry has the schemas for identities with avro: parts. It may be nil. Close closes it.
	Registry *identity.Registry
}

// Keys holds the keys that an Oncegate knows. It is safe for concurrent use.
type Keys struct {
	Config
	// Errands is for programs that were written for an earlier release. The proxy does not use it.
	Errands upstream.Errands

	rules       atomic.Pointer[Rules]
	changed     atomic.Bool   // SetRules was called
	deletes     sync.Map      // has the id of each topic to which a tombstone without an id has come
	rebuilding  atomic.Bool   // keys are being read from the topics
	storeDownAt atomic.Int64  // when the shared store was last seen down, in milliseconds
	started     int64         // in milliseconds
	waiting     chan struct{} // has an entry for each batch that waits for the registry

	mu      sync.Mutex
	unread  map[string]bool // the topics whose keys are not known yet; nil if these may be all
	log     *journal.Keys   // nil if keys are only in memory
	table   *keys.Table
	known   *keys.Memory
	order   *keys.Order
	began   map[keys.Producer]*Rule    // the rule under which each producer in order began
	without map[keys.Producer]struct{} // producers that began before there was a rule
	swept   time.Time                  // when table was last swept
	seen    *keys.Memory               // keys of topics that are only observed; nil if there were none
	values  *keys.Window               // see OtherValues; nil before it is needed
	replays *replay.Memory
	// compacted says which topics are compacted, by their ids.
	compacted map[[16]byte]bool
	vain      map[keys.Slot]int          // failed searches, if the store is shared
	ends      map[topics.Partition]int64 // an offset that the next batch of a partition can't lie before
	// endsBefore is what ends was at the last sweep. Older offsets are asked for again. Others may
	// have written more since than a search reads.
	endsBefore map[topics.Partition]int64
	paused     map[Partition]time.Time // see Pause
	ending     time.Time               // see IsLate
}

// New loads the keys that the journal holds. It returns nil if no topic ever has keys.
func New(cfg Config) (k *Keys, err error) {
	if cfg.Rules == nil {
		return nil, nil
	}
	now, room := time.Now().UnixMilli(), int(cfg.Bytes/keys.KeyBytes)
	if cfg.Store != nil {
		room = 1 // the store has the keys
	}
	known := keys.NewMemory(room, now)
	k = &Keys{
		Config: cfg, table: keys.NewTableIn(known), known: known, started: now, waiting: make(chan struct{}, mostWaiting), vain: make(map[keys.Slot]int),
		order: keys.NewOrder(), began: make(map[keys.Producer]*Rule), without: make(map[keys.Producer]struct{}), ends: make(map[topics.Partition]int64), compacted: make(map[[16]byte]bool),
	}
	k.replays = replay.NewMemory(minMarks, uint64(time.Now().UnixNano()))
	k.rules.Store(newRules(cfg.Rules, cfg.Window))
	k.share(known, false, now)
	if cfg.Store != nil {
		for _, s := range known.Shares() {
			s.AddedSince(0) // others may have had these rules for long
		}
		return k, nil
	}
	if cfg.Journal.Dir != "" {
		cfg.Journal.Window = cfg.Window
		if k.log, err = journal.OpenKeys(cfg.Journal, k.table, k.known); err != nil {
			return nil, err
		}
		k.Sweep(time.Now(), 0, 0) // the files also hold keys whose window is over
	}
	k.rebuilding.Store(cfg.Rebuild && (k.log == nil || k.log.Empty()))
	return k, nil
}

// IsUnread reports whether the keys of a topic are still being read from its log.
func (k *Keys) IsUnread(topic string) bool {
	if !k.rebuilding.Load() {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.unread == nil || k.unread[topic]
}

// notes reports whether there is a journal. It begins with all keys that were read from the
// topics. If the process ends before that, they are read again.
func (k *Keys) notes() bool { return k.log != nil && !k.rebuilding.Load() }

// Close closes the journal of keys, or the shared store.
func (k *Keys) Close() {
	if k == nil {
		return
	}
	k.Errands.Close()
	if k.Registry != nil {
		k.Registry.Close()
	}
	if k.Store != nil {
		k.Store.Close()
	}
	if k.log == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.log.Close(); err != nil {
		k.Journal.Log.Warn("closing the journal failed", zap.Error(err))
	}
	k.log = nil
}

// Look gives some batches the table that knows their keys.
func (k *Keys) Look(all []*Batch) {
	for _, kb := range all {
		kb.Looked, kb.At, kb.Table = true, time.Now().UnixMilli(), k.table
	}
}

// Claim claims the keys of some batches in the shared store. Each batch gets a table that knows
// the answers. If the store is down, all its records may be stored without asking; Claim returns
// their number. Batch.Claimed is set after an error, too.
func (k *Keys) Claim(ctx context.Context, all []*Batch) (forwarded int, err error) {
	now := time.Now().UnixMilli()
	batches := make([]*keystore.Batch, len(all))
	for i, kb := range all {
		batches[i] = &keystore.Batch{Records: k.toClaim(kb), Slot: kb.Mine, At: now, Window: k.WindowOf(kb.Rule)}
	}
	err = k.Store.Claim(ctx, batches)
	if err != nil {
		k.storeDownAt.Store(time.Now().UnixMilli())
	}
	if err != nil && (!k.Forward || ctx.Err() != nil) {
		for i, kb := range all {
			kb.Claimed = batches[i].Unsure
		}
		return 0, err
	}
	for i, kb := range all {
		held := batches[i].Held
		k.recall(kb, held)
		for n := range kb.Records {
			if err != nil && !held[n].Stored && kb.Records[n].Key != (keys.Key{}) {
				kb.Records[n].Key, kb.Records[n].Fine = keys.Key{}, keys.Fine{} // all of them are written: any may be pending in the slot
				forwarded++
			}
		}
		kb.Looked, kb.At = true, now
		kb.Table, kb.Claimed = keys.Shared(kb.Records, held, kb.Mine)
		if kb.Claimed = kb.Claimed || batches[i].Unsure; kb.Claimed {
			kb.Unused = append(kb.Unused, kb.Mine)
		}
	}
	return forwarded, nil
}

// SearchedInVain counts a failed search, and reports whether Oncegate should give up.
func (k *Keys) SearchedInVain(c *keys.Claim) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	c.Searches++
	if k.Store != nil { // the next batch will have a claim of its own
		if len(k.vain) >= mostNamed {
			clear(k.vain)
		}
		k.vain[c.Slot]++
		c.Searches = k.vain[c.Slot]
	}
	return c.Searches >= outcome.MostSearches
}

// settle calls f, which records what the slot of kb's claim holds. It notes that in the journal,
// or in the shared store. mine reports whether this batch has claimed the keys itself.
func (k *Keys) settle(kb *Batch, mine bool, f func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	c := kb.Verdict.Claim
	if c.Over() {
		return
	}
	k.meet(c.Slot.Topic, kb)
	k.known.SetTime(time.Now().UnixMilli())
	f()
	switch {
	case !c.Over() || len(c.Records()) == 0:
	case k.Store != nil:
		k.Store.Settle(kb.Table, c, mine, k.WindowOf(kb.Rule))
	case k.notes():
		k.log.Settled(c)
	}
}

// Acknowledged records that the batch is stored which was written for a verdict.
func (k *Keys) Acknowledged(kb *Batch, offset int64) {
	kb.wrote(offset, len(kb.Verdict.Write))
	k.settle(kb, true, func() {
		kb.Table.Acknowledged(&kb.Verdict, kb.Records, offset)
		kb.Verdict.Claim.LiesAt(offset)
	})
}

// Taken records that the slot of the batch's claim may hold another batch.
func (k *Keys) Taken(kb *Batch) {
	k.mu.Lock()
	defer k.mu.Unlock()
	kb.Table.Taken(kb.Verdict.Claim)
}

// Found records what the log holds in the slot of the batch's claim.
func (k *Keys) Found(kb *Batch, marks []uint64, offset int64) {
	kb.wrote(offset, len(marks))
	k.settle(kb, false, func() { kb.Table.Found(kb.Verdict.Claim, marks, offset) })
}

// Holds is Found for a caller that has the records of the slot.
func (k *Keys) Holds(kb *Batch, logged []keys.Record, offset int64) {
	kb.wrote(offset, len(logged))
	k.settle(kb, false, func() { kb.Table.Holds(kb.Verdict.Claim, logged, offset) })
}

// Compacts reports whether a topic is compacted, as far as ask can tell. It asks once for each
// topic.
func (k *Keys) Compacts(id [16]byte, ask func() (bool, error)) (bool, error) {
	k.mu.Lock()
	is, known := k.compacted[id]
	k.mu.Unlock()
	if known {
		return is, nil
	}
	is, err := ask()
	if err != nil {
		return false, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.compacted[id] = is
	return is, nil
}

// End returns an offset that the partition's next batch can't lie before. known is false if
// nothing is known of the partition.
func (k *Keys) End(of topics.Partition) (offset int64, known bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if offset, known = k.ends[of]; !known {
		offset, known = k.endsBefore[of]
	}
	return offset, known
}

// Passed records that a partition's log reaches beyond an offset.
func (k *Keys) Passed(of topics.Partition, offset int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.ends[of] = max(k.ends[of], offset)
}

// Stats says how many keys a proxy knows.
type Stats struct {
	Stored, Pending int
	Dropped         uint64        // keys that were forgotten early, for want of room
	Whole           time.Duration // for how long no key was forgotten early; at most Config.Window
	Errors          uint64        // times that the journal of keys could not be written
	Rules           uint32        // a number made from the rules; 0 if there are none
	Rebuilding      bool          // keys are being read from their topics
	StoreErrors     uint64        // times that the shared store could not be used
	StoreDown       bool          // it can't be used now
	StoreLost       uint64        // keys that it had lost, and got back
}

// Stats returns how many keys are known. It returns zeros if k is nil.
func (k *Keys) Stats() (stats Stats) {
	if k == nil {
		return stats
	}
	if k.Store != nil {
		is := k.Store.Stats()
		return Stats{Stored: is.Near, Whole: is.Whole, Rules: k.rules.Load().sum, StoreErrors: is.Errors, StoreDown: is.Down, StoreLost: is.Lost}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	whole := time.Since(time.UnixMilli(k.known.Whole()))
	stats = Stats{Stored: k.known.Len(), Pending: k.table.Pending(), Dropped: k.known.Dropped(), Whole: min(whole, k.Window), Rules: k.rules.Load().sum, Rebuilding: k.rebuilding.Load()}
	if k.log != nil {
		stats.Errors = k.log.Errors()
	}
	return stats
}

// longestUnderWay is longer than any batch can be on its way to a broker.
const longestUnderWay = time.Hour

// Sweep forgets what is older than the window, and producers that have been idle for longer
// than any batch can be in flight. at is the current time. now is the same on the proxy's coarse
// clock, and idle is in its seconds.
func (k *Keys) Sweep(at time.Time, now, idle uint32) {
	if k == nil {
		return
	}
	k.Errands.Sweep(at)
	if k.Store != nil && k.Store.Stats().Down {
		k.storeDownAt.Store(at.UnixMilli())
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.known.Sweep(at.UnixMilli())
	if at.Sub(k.swept) > time.Minute {
		k.swept = at
		k.endsBefore, k.ends = k.ends, make(map[topics.Partition]int64)
		maps.DeleteFunc(k.began, func(p keys.Producer, _ *Rule) bool { return !k.order.Knows(p) })
		k.sweepPending(at.UnixMilli())
	}
	if k.seen != nil {
		k.seen.Sweep(at.UnixMilli())
	}
	if k.values != nil {
		k.values.Sweep(at.UnixMilli(), at.Add(-k.Window).UnixMilli())
	}
	if now > idle {
		k.order.Sweep(now - idle)
		k.table.SweepLoans(at.Add(-time.Duration(idle) * time.Second).UnixMilli())
	}
}

// IsExpired reports whether a batch has new messages that only equal those of its verdict's claim.
// A client gets its success before the shared store is told. If Oncegate is killed in between, the
// keys stay pending for longer than the window.
func (k *Keys) IsExpired(kb *Batch) bool {
	return k.Store != nil && kb.Rule.EndsOnTime() && time.Since(time.UnixMilli(kb.Verdict.Claim.At)) > k.WindowOf(kb.Rule)
}

// Offset is Verdict.Offset under the lock. Others may write into the same slot meanwhile.
func (k *Keys) Offset(kb *Batch, partition int32, written int64) int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return kb.Verdict.Offset(partition, written)
}

// Claims returns the claims in which keys are pending. It is for tests.
func (k *Keys) Claims() []*keys.Claim {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.table.Claims()
}
