package listen

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/dedup"
)

// A client with stale metadata may connect to a port that now leads to another broker. That broker
// refuses what is not meant for it, so nothing is stored wrongly. The client then fetches metadata. But
// the Java client keeps the connection although the address has changed, so it fetches metadata again
// and again. Oncegate closes such a connection cleanly. If the connection was right after all, the
// client only has to connect again.

const (
	// suspectFor is how long a port is suspect after it has passed to another broker.
	suspectFor = 15 * time.Minute
	// Clients with the same client id look the same. So for sameNameFor, a client that seems to have new
	// metadata may still have stale metadata.
	sameNameFor = 30 * time.Second
	// A client is stuck if it fetches metadata stuckFetches times within stuckWithin.
	stuckFetches = 5
	stuckWithin  = 15 * time.Second
	// maxFetchers limits the memory, since clients choose their client ids.
	maxFetchers = 10_000
)

// staleMetadata holds the suspect ports, which clients may know as another broker's. It also holds the
// clients that have fetched metadata since the last port was added.
type staleMetadata struct {
	until atomic.Int64 // when no port is suspect any more, on the proxy's clock

	mu            sync.Mutex
	ports         map[int]bool
	sameNameUntil int64      // when sameNameFor ends
	newest        dedup.Link // the last connection before that time
	fetchers      map[string]*fetcher
}

// fetcher is a client that has fetched metadata.
type fetcher struct {
	first  dedup.Link                  // the proxy's newest connection when the client first got metadata
	latest [stuckFetches]metadataFetch // oldest first
}

// metadataFetch is one time that a client got the list of brokers.
type metadataFetch struct {
	at     int64      // on the proxy's clock
	newest dedup.Link // the proxy's newest connection at that time
}

// add marks a port as suspect.
func (s *staleMetadata) add(port int, now int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now >= s.until.Load() {
		s.ports = make(map[int]bool)
	}
	s.ports[port] = true
	s.sameNameUntil = now + int64(sameNameFor)
	s.fetchers = make(map[string]*fetcher)
	s.until.Store(now + int64(suspectFor))
}

// noteFetch records that a client gets the list of brokers.
func (s *staleMetadata) noteFetch(name string, now metadataFetch) {
	if now.at >= s.until.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.at < s.sameNameUntil {
		s.newest = now.newest
	}
	f := s.fetchers[name]
	if f == nil {
		if len(s.fetchers) == maxFetchers {
			return
		}
		f = &fetcher{first: now.newest}
		s.fetchers[name] = f
	}
	copy(f.latest[:], f.latest[1:])
	f.latest[stuckFetches-1] = now
}

// IsStuck reports whether a client may have opened conn with stale metadata, and has been stuck since.
func (l *Listeners) IsStuck(client string, conn net.Conn, link dedup.Link) bool {
	s, now := &l.stale, l.cfg.Clock.Now()
	if now >= s.until.Load() {
		return false
	}
	local, ok := conn.LocalAddr().(*net.TCPAddr)
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.fetchers[client]
	if !ok || !s.ports[local.Port] || f == nil {
		return false
	}
	if link > max(f.first, s.newest) {
		return false // the client opened the connection with new metadata
	}
	oldest := f.latest[0]
	return link <= oldest.newest && now-oldest.at < int64(stuckWithin)
}
