// Package idtable holds what all connections share to recognise repeats: the rules, the store of ids, and their lock. The core
// dedup/ids makes the decisions, and has no lock of its own. The store is either this process's memory with a journal in
// STATE_DIR, or a server that several Oncegates share. The package knows no connection.
package idtable

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/dedup/firstwrite"
	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/dedup/replay"
	"github.com/oncegate/oncegate/internal/ids/filling"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/recent"
	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/internal/store/redisstore"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// Config says which topics have ids, and where the ids are kept.
type Config struct {
	Rules  []Rule        // the first rule that names a topic applies. If Rules is nil, no topic ever has a rule
	Window time.Duration // how long a stored id is remembered, unless its rule says otherwise
	Bytes  int64         // the memory for ids
	// MostIDs lets the memory for the ids of enforced rules grow beyond Bytes. Near this number, new ids are refused. If it
	// is 0, the memory does not grow, and forgets its oldest ids.
	MostIDs int
	// OnGrowth gets the size of that memory, some seconds after it has grown. It may be nil.
	OnGrowth func(bytes int64)
	// Rebuild reads the ids from the topics if the store may lack them.
	Rebuild bool
	// Journal says where ids are saved. Without its Dir and without a Store, no rule can be enforced.
	Journal journal.Config
	// Store is shared with other Oncegates. If it is nil, ids are in memory.
	Store *redisstore.Store
	// Forward means that records are stored without checking their ids while the store is down.
	Forward bool
	// Registry has the schemas for identities with avro: parts. It may be nil. The proxy closes it.
	Registry *identity.Registry
}

// Table holds the ids that an Oncegate knows. It is safe for concurrent use.
type Table struct {
	Config

	// These all lead to the one store, in memory or shared. Each caller uses only the part that it needs (store.go).
	Lookups    Lookups
	Slots      Slots
	Rivals     Rivals
	claims     claims
	lastValues lastValues
	entries    entries
	status     status
	refills    refills
	closeStore func()

	rules                atomic.Pointer[Rules]
	rulesChanged         atomic.Bool
	topicsWithOldRecords sync.Map        // by topic id: this process has met an old record there, so repeats may need a replay
	filler               *filling.Filler // reads ids from the topics into the store; nil without Config.Rebuild
	earlier              earlierIDs      // since when each topic's ids are known, for the status page
	startedAt            int64           // in milliseconds

	mu       sync.Mutex                              // "the lock" in this package; it guards all fields below
	journal  *journal.IDs                            // nil if ids are not saved in STATE_DIR
	core     *ids.Table                              // the claims, and the verdicts on the ids in enforced
	enforced *ids.Memory                             // the ids of enforced rules
	observed *ids.Memory                             // the ids of rules that only observe; nil until there is one
	values   *ids.Window                             // the first values of record keys, for CountOtherValues; nil until then
	replays  *replay.Memory                          // decides which repeats are stored again
	barriers recent.Map[barrierName, replay.Barrier] // with the newest changes of this process
	sweptAt  time.Time                               // when Sweep last did its work of each minute
	room     int                                     // how many ids enforced had room for at the start, or at the last OnGrowth

	order     *ids.Order             // checks the sequence numbers of idempotent clients
	firstRule map[ids.Producer]*Rule // the rule under which a producer began to write, while the field order knows it

	// indexes says how far the filler has read each topic into the memory. A topic from a STATE_DIR without bookmarks (saved
	// reading positions) has a nil entry until its reading begins.
	indexes     map[kafkaid.TopicID]*memoryIndex
	bookmarks   map[string]journal.Bookmarks // as last saved, by nameOfBookmarks
	logEnds     logEnds
	firstWrites firstwrite.Table
}

// New returns a table with its store opened. For ids in memory, it loads the journal. It returns nil if no topic ever has a rule.
// It refuses an enforced rule without a journal or a shared store, since a retry would be stored twice after a kill.
func New(cfg Config) (*Table, error) {
	if cfg.Rules == nil {
		return nil, nil
	}
	if err := cfg.checkDurable(cfg.Rules); err != nil {
		return nil, err
	}
	table := &Table{
		Config:    cfg,
		startedAt: time.Now().UnixMilli(),
		replays:   replay.NewMemory(minRecordKeys, uint64(time.Now().UnixNano())),
		order:     ids.NewOrder(),
		firstRule: make(map[ids.Producer]*Rule),
		indexes:   make(map[kafkaid.TopicID]*memoryIndex),
		logEnds:   logEnds{current: make(map[topics.Partition]int64)},
	}
	table.earlier.topics = make(map[string]watchedTopic)
	table.barriers.Min = minRecordKeys
	table.rules.Store(newRules(cfg.Rules, cfg.Window))
	var s store = &memoryStore{table: table}
	if cfg.Store != nil {
		s = &sharedStore{table: table, server: cfg.Store}
	}
	if err := table.use(s); err != nil {
		return nil, err
	}
	if cfg.Rebuild {
		table.filler = table.newFiller()
	}
	return table, nil
}

// makeEnforcedMemory sets table.enforced, the memory for the ids of enforced rules, and table.core, which decides on them. Each
// rule gets a share of that memory, with its own window. The store calls it when it opens, since it knows how many ids need room.
func (table *Table) makeEnforcedMemory(room int) {
	table.enforced = ids.NewMemory(room, table.startedAt)
	table.room = room
	table.core = ids.NewTableIn(table.enforced)
	const observe = false
	table.divideMemory(table.enforced, observe, table.startedAt)
}

// Close closes the registry and the store. table may be nil.
func (table *Table) Close() {
	if table == nil {
		return
	}
	if table.Registry != nil {
		table.Registry.Close()
	}
	table.closeStore()
}

// Sweep frees memory. It forgets the ids that are older than their window, and the producers that have sent nothing for idle
// seconds. Once a minute, it also forgets old claims, and old notes of where partitions end. It reports a grown memory to
// OnGrowth. at is the time for ids. now is that for producers: the proxy's coarse clock, in seconds. table may be nil.
func (table *Table) Sweep(at time.Time, now, idle uint32) {
	if table == nil {
		return
	}
	table.mu.Lock()
	defer table.mu.Unlock()
	table.enforced.Sweep(at.UnixMilli())
	table.refills.followClock(at.UnixMilli()) // a clock that was ahead has ended ids too early; they are read again
	if room := table.enforced.Room(); room > table.room && table.OnGrowth != nil {
		table.room = room
		table.OnGrowth(int64(room) * ids.LongSumIDBytes)
	}
	if at.Sub(table.sweptAt) > time.Minute {
		table.sweptAt = at
		table.logEnds.age()
		maps.DeleteFunc(table.firstRule, func(p ids.Producer, _ *Rule) bool { return !table.order.Knows(p) })
		table.sweepPending(at.UnixMilli())
	}
	if table.observed != nil {
		table.observed.Sweep(at.UnixMilli())
	}
	if table.values != nil {
		table.values.Sweep(at.UnixMilli(), at.Add(-table.Window).UnixMilli())
	}
	if now > idle { // otherwise the unsigned difference would wrap around
		table.order.Sweep(now - idle)
	}
}
