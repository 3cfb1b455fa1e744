// Package connections tracks the connections over which a client without a producer id writes to a
// partition. It does not depend on sessions.
package connections

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// Writer is one client: all connections with the same user, client id and host. Receipts identify
// clients in the same way.
type Writer struct {
	connections int               // guarded by Table.mu
	byBroker    map[any]*rollCall // guarded by Table.mu
	plain       atomic.Bool
	joined      atomic.Uint64
	hasClosed   atomic.Bool // closed is not empty

	mu       sync.Mutex
	writes   map[topics.Partition]writing
	carriers map[topics.Partition]dedup.Link
	backlogs map[dedup.Link]bool // see Table.NoteBacklog
	closed   []dedup.Link        // in ascending order; see Table.NoteClosed
	checks   checks
}

// crowd is the number of a partition's connections above which no request looks at all of them. They then belong to
// many equal programs, such as pods behind one address. A request must cost the same however many there are.
const crowd = 32

// Plain reports whether the client has written without a producer id.
func (w *Writer) Plain() bool { return w.plain.Load() }

// Joined returns a counter. It rises whenever one of the client's connections begins to write to a partition
// that another one has written to.
func (w *Writer) Joined() uint64 { return w.joined.Load() }

// writing holds the connections over which a client writes to a partition without a producer
// id.
type writing struct {
	newest   dedup.Link
	others   []dedup.Link // older ones, in ascending order; some may be closed
	wereOpen int          // how many others were left when the closed ones were last removed
	broker   any          // the broker of the last write; known only while others is not empty
	listedIn uint64       // the last period in which Sharing has gone through the connections
}

// Table holds the clients that have a connection, and those that may have one. A connection is
// anonymous until its first request. It may then turn out to belong to a client whose other connections
// are all closed.
type Table struct {
	mu        sync.Mutex
	all       map[string]*Writer
	anonymous int
	idle      int // writers without a connection
}

// maxIdle is how many clients without a connection are remembered.
const maxIdle = 10_000

// MaxPartitions is how many partitions of a client are remembered. A client may name
// partitions that don't exist.
const MaxPartitions = 10_000

// Arrives counts a new connection. It is anonymous until Joins.
func (ws *Table) Arrives() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.anonymous++
}

// Departs forgets an anonymous connection.
func (ws *Table) Departs() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.removeAnonymous()
}

// Joins records which client an anonymous connection belongs to. Brokers are compared with ==.
func (ws *Table) Joins(client string, broker any) *Member {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.all[client]
	switch {
	case w == nil:
		w = &Writer{byBroker: make(map[any]*rollCall), writes: make(map[topics.Partition]writing)}
		if ws.all == nil {
			ws.all = make(map[string]*Writer)
		}
		ws.all[client] = w
	case w.connections == 0:
		ws.idle--
	}
	w.connections++
	if w.byBroker[broker] == nil {
		w.byBroker[broker] = new(rollCall)
	}
	ws.removeAnonymous()
	return w.byBroker[broker].join(w, broker)
}

// find returns a client, or nil.
func (ws *Table) find(client string) *Writer {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	return ws.all[client]
}

// HasSeveral reports whether a client has more than one connection.
func (ws *Table) HasSeveral(w *Writer) bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	return w.connections > 1
}

// Leaves makes a client's connection anonymous again.
func (ws *Table) Leaves(m *Member) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.anonymous++
	if wasLast := m.leave(); wasLast {
		delete(m.byBroker, m.broker)
	}
	m.connections--
	if m.connections == 0 {
		ws.idle++
	}
}

// removeAnonymous removes an anonymous connection. It forgets all clients without a connection if this
// was the last anonymous one, or if there are more than maxIdle of them. The caller holds mu.
func (ws *Table) removeAnonymous() {
	ws.anonymous--
	if ws.idle == 0 || (ws.anonymous > 0 && ws.idle <= maxIdle) {
		return
	}
	for client, w := range ws.all {
		if w.connections == 0 {
			delete(ws.all, client)
		}
	}
	ws.idle = 0
}

// Begin records that a connection writes to a partition. newest is false if a newer connection has
// written to it. alone is false if another connection has written to it and may still be open.
func (w *Writer) Begin(link dedup.Link, to topics.Partition, open func(dedup.Link) bool) (newest, alone bool) {
	w.plain.Store(true)
	w.mu.Lock()
	defer w.mu.Unlock()
	at, known := w.writes[to]
	if at.newest == link && len(at.others) == 0 {
		return true, true
	}
	closed := func(l dedup.Link) bool { return !open(l) }
	switch {
	case !known:
		if len(w.writes) >= MaxPartitions {
			clear(w.writes)
			w.joined.Add(1) // an overlap in a forgotten partition would not be counted
		}
	case at.newest != link && !at.hasOther(link):
		at.addOther(min(at.newest, link), closed)
		w.joined.Add(1)
	}
	for len(at.others) > 0 && closed(at.others[0]) {
		at.others = at.others[1:]
	}
	if len(at.others) == 0 {
		at.broker = nil
	}
	at.newest = max(at.newest, link)
	w.writes[to] = at
	return at.newest == link, len(at.others) == 0
}

func (at *writing) hasOther(link dedup.Link) bool {
	_, found := slices.BinarySearch(at.others, link)
	return found
}

// addOther adds a connection. In a crowd, it removes the closed ones only if their number may have doubled the list.
func (at *writing) addOther(link dedup.Link, closed func(dedup.Link) bool) {
	i, _ := slices.BinarySearch(at.others, link)
	at.others = slices.Insert(at.others, i, link)
	if at.wereOpen <= crowd || len(at.others) >= 2*at.wereOpen {
		at.others = slices.DeleteFunc(at.others, closed)
		at.wereOpen = len(at.others)
	}
}

func (at *writing) all() []dedup.Link { return append(slices.Clone(at.others), at.newest) }

// HasWritten reports whether an open connection has written to a partition.
func (w *Writer) HasWritten(link dedup.Link, to topics.Partition) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	at := w.writes[to]
	return at.newest == link || at.hasOther(link)
}

// MovedFrom records the broker through which the client writes to a partition. If the broker may have
// changed, it returns the partition's connections. Brokers are compared with ==.
//
// After an election, some programs of a crowd stay with the old broker for minutes. So the broker changes with every other
// request, and only a connection that is new to the partition counts as a move.
func (w *Writer) MovedFrom(to topics.Partition, broker any, isNew bool) []dedup.Link {
	w.mu.Lock()
	defer w.mu.Unlock()
	at := w.writes[to]
	if len(at.others) == 0 || at.broker == broker {
		return nil
	}
	at.broker = broker
	w.writes[to] = at
	if len(at.others) > crowd && !isNew {
		return nil
	}
	return at.all()
}

// Carries records that a connection has queued a batch with acks=0.
func (w *Writer) Carries(link dedup.Link, to topics.Partition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.carriers == nil || len(w.carriers) > MaxPartitions {
		w.carriers = make(map[topics.Partition]dedup.Link)
	}
	w.carriers[to] = link
}

// Carrier returns the connection of the last call of Carries for a partition, or 0.
func (w *Writer) Carrier(to topics.Partition) dedup.Link {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.carriers[to]
}
