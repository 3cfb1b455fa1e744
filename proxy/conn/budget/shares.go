package budget

import "sync"

// Share counts the connections and the memory that the clients of one remote machine use. No machine
// may use all of either. Clients on Oncegate's own machine have a nil share and no such limit: a
// sidecar serves only one application.
type Share struct {
	connections int   // guarded by Shares.mu
	bytes       int64 // of the budget; guarded by its mu
}

// Shares holds the shares of all machines that have a connection.
type Shares struct {
	mu     sync.Mutex
	byHost map[string]*Share
}

// Join counts a connection, and returns the share of its machine. It returns false if the machine
// has reached the limit. A limit of 0 means none.
func (all *Shares) Join(host string, limit int) (*Share, bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	share := all.byHost[host]
	if share == nil {
		if all.byHost == nil {
			all.byHost = make(map[string]*Share)
		}
		share = new(Share)
		all.byHost[host] = share
	}
	if limit > 0 && share.connections >= limit {
		return nil, false
	}
	share.connections++
	return share, true
}

// Leave records that a connection has ended. share is what Join has returned, or nil.
func (all *Shares) Leave(host string, share *Share) {
	if share == nil {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	share.connections--
	if share.connections == 0 {
		delete(all.byHost, host)
	}
}
