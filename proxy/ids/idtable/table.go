// Package idtable is the table around the core dedup/ids. It holds the rules, the lock, and the store in which the ids are kept.
// It knows no connection.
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
	// MostIDs lets the memory for the ids of enforced rules grow beyond Bytes. Before it has so many, new ids are refused. If it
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

	// The store's interfaces; see store.go.
	Lookups    Lookups
	Slots      Slots
	Rivals     Rivals
	claims     claims
	lastValues lastValues
	entries    entries
	status     status
	refills    refills
	closeStore func()

	rules        atomic.Pointer[Rules]
	rulesChanged atomic.Bool
	withOld      sync.Map        // has the id of each topic for which this process has met an old record; see package replay
	filler       *filling.Filler // nil without Config.Rebuild
	earlier      earlierIDs
	startedAt    int64 // in milliseconds

	mu       sync.Mutex
	journal  *journal.IDs // nil if ids are not saved in STATE_DIR
	core     *ids.Table
	enforced *ids.Memory // the ids of enforced rules
	observed *ids.Memory // the ids of rules that only observe; nil until there is one
	values   *ids.Window // see CountOtherValues; nil until it is needed
	replays  *replay.Memory
	barriers recent.Map[barrierName, replay.Barrier] // see barriers.go
	sweptAt  time.Time
	room     int // of enforced, when OnGrowth last had reason to be called

	order     *ids.Order
	firstRule map[ids.Producer]*Rule // for each producer that the field order knows

	// indexes has the topics that are read into the memory, by topic id. Those from a STATE_DIR without bookmarks are nil
	// until then.
	indexes     map[kafkaid.TopicID]*memoryIndex
	bookmarks   map[string]journal.Bookmarks // see saveBookmarks
	logEnds     logEnds
	firstWrites firstwrite.Table
}

// New loads the ids that the journal holds. It returns nil if no topic ever has a rule.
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

// makeTable makes the table, with room for the given number of ids.
func (table *Table) makeTable(room int) {
	table.enforced = ids.NewMemory(room, table.startedAt)
	table.room = room
	table.core = ids.NewTableIn(table.enforced)
	table.share(table.enforced, false, table.startedAt)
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

// Sweep forgets ids that are older than their window, and producers that have been idle for too long.
// at is the current time. now is the same time on the proxy's coarse clock. Both now and idle are in seconds.
func (table *Table) Sweep(at time.Time, now, idle uint32) {
	if table == nil {
		return
	}
	table.mu.Lock()
	defer table.mu.Unlock()
	table.enforced.Sweep(at.UnixMilli())
	table.refills.followClock(at.UnixMilli())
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
	if now > idle {
		table.order.Sweep(now - idle)
	}
}
