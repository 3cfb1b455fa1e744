package counts

import (
	"sync"
	"time"

	"github.com/oncegate/oncegate/internal/recent"
)

// A client may give up on a hanging broker, and disconnect while many of its requests are waiting. Kafka alone
// would store the first one, and may drop the others with the connection. Oncegate may write more of them. So
// when it skips their retries, it may have stopped duplicates that Kafka alone would not have had.

// Abandoned counts the messages of those other requests, for each client. The zero value is ready for use.
type Abandoned struct {
	mu      sync.Mutex
	clients recent.Map[string, abandoned]
}

type abandoned struct {
	messages uint64
	until    time.Time // a duplicate after this time is taken to have another cause
}

const (
	maxAbandoningClients = 1024
	abandonedFor         = 10 * time.Minute
)

// Add counts messages that were stored after their client had given up.
func (a *Abandoned) Add(client string, messages uint64, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.clients.Min = maxAbandoningClients
	a.clients.Put(client, abandoned{a.count(client, now) + messages, now.Add(abandonedFor)})
}

// Take returns how many of a client's duplicates may be retries of such messages. Each message is taken once.
func (a *Abandoned) Take(client string, duplicates uint64, now time.Time) (taken uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	taken = min(duplicates, a.count(client, now))
	if taken > 0 {
		left, _ := a.clients.Get(client)
		left.messages -= taken
		a.clients.Put(client, left)
	}
	return taken
}

func (a *Abandoned) count(client string, now time.Time) uint64 {
	known, _ := a.clients.Get(client)
	if now.After(known.until) {
		return 0
	}
	return known.messages
}
