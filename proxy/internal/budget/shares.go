package budget

import "sync"

// Share is what the clients of one other machine use of the resources that all clients share.
// No machine can use all of them. Clients on Oncegate's own machine have no share (nil) and no
// such limit: a sidecar's application is alone there.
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
	of := all.byHost[host]
	if of == nil {
		if all.byHost == nil {
			all.byHost = make(map[string]*Share)
		}
		of = new(Share)
		all.byHost[host] = of
	}
	if limit > 0 && of.connections >= limit {
		return nil, false
	}
	of.connections++
	return of, true
}

// Leave records that a connection has ended. of is what Join has returned, or nil.
func (all *Shares) Leave(host string, of *Share) {
	if of == nil {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if of.connections--; of.connections == 0 {
		delete(all.byHost, host)
	}
}
