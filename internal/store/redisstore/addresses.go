package redisstore

import (
	"time"

	"github.com/oncegate/oncegate/internal/socket/names"
)

// A name server that is slow or silent does not make the store slow or silent. Package names falls back on a name's last answer.

// maxLookup is how long a name without a last answer gets, on top of the store's timeout. The system's resolver gives each name
// server five seconds, so this outlasts two silent ones. A lookup that takes longer still serves the next connection.
const maxLookup = 12 * time.Second

// lookupTime returns how much longer than the timeout a new connection may take.
func (s *backend) lookupTime() time.Duration {
	if s.cfg.LookupCounts {
		return 0
	}
	return maxLookup
}

// leaveFormerAddresses drops all connections if some were made to an address that their name had left. A former master may
// still take writes there. Only the goroutine that runs checkHealth may call it.
func (s *backend) leaveFormerAddresses() {
	if !s.names.HasMoved() {
		return
	}
	s.dropConnections()
	for _, sh := range s.shards {
		sh.disconnect()
	}
}

// dropConnectionsAfter drops the connections after an error, unless only a lookup has failed. That says nothing about them, and
// no new one could replace them.
//
// The last answers go with them. The error may be a failover, and the old address would then lead to a former master, which may
// still take writes. Its ids are not those of the other Oncegates.
func (s *backend) dropConnectionsAfter(err error) {
	if !names.IsLookupError(err) {
		s.names.Forget()
		s.dropConnections()
	}
}
