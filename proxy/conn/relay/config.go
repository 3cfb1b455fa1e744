// Package relay carries one client's requests to its broker, and the responses back. It handles frames,
// their order and their memory. Package produce decides what happens to a batch.
//
// A request is read in requests.go, and written in uplink.go. If that connection breaks, it is repaired
// where this is safe (repair.go). Responses come back in the order of the requests (responses.go), and go to
// the client (outbox.go). A "local" response is one that Oncegate makes itself.
package relay

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy/conn/budget"
	"github.com/oncegate/oncegate/proxy/conn/endpoint"
	"github.com/oncegate/oncegate/proxy/conn/listen"
	"github.com/oncegate/oncegate/proxy/conn/login"
	"github.com/oncegate/oncegate/proxy/produce"
	"github.com/oncegate/oncegate/proxy/step"
)

// Config is what all sessions share. The settings are those of proxy.Config.
type Config struct {
	*step.Common
	MaxFrame              int
	FrameTimeout, MaxIdle time.Duration
	Jitter                func(time.Duration) time.Duration
	Neighbour             func(net.Conn) (peer.End, bool) // see peer.Neighbour

	AwaitFirstRequest, KeepIdleLoopback bool
	// Crowd is the number of open connections from which these two no longer hold.
	Crowd int64

	Budget *budget.Budget // memory for requests in flight
	Room   *budget.Budget // memory for responses that are read as a whole; see NewRoom
	// Journal returns the memory that requests with stamps are read into. It is nil if there is no journal.
	Journal func(size int) *frame.Chunk
	// Ends reports at once when a client has closed its connection.
	Ends *peer.Watch

	Listeners *listen.Listeners
	Login     *login.Config
	Produce   *produce.Config

	endings    sync.WaitGroup // goroutines that record a client's disconnect
	remembered atomic.Int64   // bytes that sessions keep of answered requests
}

// Wait waits until all disconnects are recorded. No session may be left, and Ends must be closed.
func (c *Config) Wait() { c.endings.Wait() }

// Accepted is a connection that is ready to be served.
type Accepted struct {
	Socket     net.Conn
	Link       dedup.Link
	Endpoint   *endpoint.Endpoint
	Host       string        // all loopback addresses are one host
	Share      *budget.Share // the part of the memory budget that the client's machine uses
	Redirected bool          // the client uses the brokers' own addresses
}
