package listen

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/dedup"
)

// A client with an old list of brokers may connect to a port that leads to another broker by now.
// That broker refuses what is not meant for it, so nothing is stored wrongly. The client then asks for
// the brokers. But Java's client keeps the connection though the address has changed, and so it asks
// again and again. Oncegate ends such a connection in order. If it was a good one after all, the
// client only has to connect again.

const (
	// doubtFor is how long a port is doubtful after it has passed to another broker.
	doubtFor = 15 * time.Minute
	// Clients with the same name can't be told apart. So for a short time, also a client that seems
	// to have the new list may have the old one.
	namesakesFor = 30 * time.Second
	// A client is stuck if it asks for the brokers so often in so short a time.
	stuckAsks   = 5
	stuckWithin = 15 * time.Second
	// maxAskers limits the memory, since clients choose their names.
	maxAskers = 10_000
)

// doubts holds the doubtful ports, and who has asked for the brokers since the last one was added.
type doubts struct {
	until atomic.Int64 // when all doubt ends, on the proxy's clock

	mu     sync.Mutex
	ports  map[int]bool
	early  int64      // when namesakesFor ends
	newest dedup.Link // the last connection before that time
	askers map[string]*asker
}

// asker is a client that has got the list of brokers.
type asker struct {
	first  dedup.Link // the proxy's newest connection when the client got its first list
	latest [stuckAsks]asked
}

type asked struct {
	at     int64
	newest dedup.Link
}

// add makes a port doubtful.
func (d *doubts) add(port int, now int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now >= d.until.Load() {
		d.ports = make(map[int]bool)
	}
	d.ports[port] = true
	d.early, d.askers = now+int64(namesakesFor), make(map[string]*asker)
	d.until.Store(now + int64(doubtFor))
}

// told notes that a client gets the list of brokers.
func (d *doubts) told(name string, now asked) {
	if now.at >= d.until.Load() {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if now.at < d.early {
		d.newest = now.newest
	}
	a := d.askers[name]
	if a == nil {
		if len(d.askers) == maxAskers {
			return
		}
		a = &asker{first: now.newest}
		d.askers[name] = a
	}
	copy(a.latest[:], a.latest[1:])
	a.latest[stuckAsks-1] = now
}

// IsStuck reports whether a client may have opened a connection by an old list, and is stuck since.
func (l *Listeners) IsStuck(client string, conn net.Conn, link dedup.Link) bool {
	d, now := &l.doubts, l.cfg.Clock.Now()
	if now >= d.until.Load() {
		return false
	}
	local, ok := conn.LocalAddr().(*net.TCPAddr)
	d.mu.Lock()
	defer d.mu.Unlock()
	a := d.askers[client]
	if !ok || !d.ports[local.Port] || a == nil || link > max(a.first, d.newest) {
		return false
	}
	oldest := a.latest[0]
	return link <= oldest.newest && now-oldest.at < int64(stuckWithin)
}
