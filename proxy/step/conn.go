package step

import (
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Conn is the only way from a step back to its connection.
type Conn interface {
	// The lock guards the queue, and the stamps of its requests.
	sync.Locker
	// Queued returns the i-th oldest unanswered request, or nil if there is none. The lock is held.
	Queued(i int) *Request
	// Wake ends the current Wait, or the next one if none is running.
	Wake()
	// FlushResponses writes the responses that are buffered.
	FlushResponses()
	// CheckForDisconnect records the client's disconnect if a backlog hides it. mayProbe allows sending
	// the first byte of a response early to find out.
	CheckForDisconnect(now int64, mayProbe bool)
	// Kill ends the connection.
	Kill()

	// Cutoff returns the end of the requests that have arrived by now.
	Cutoff() Cutoff
	// HasPassed reports whether all requests before a cutoff are decided on.
	HasPassed(Cutoff) bool
	// Respond sets the response to a request in the queue, and buffers the responses that are next in line. Afterwards
	// the request may be gone.
	Respond(p *Request, response []byte)
	// StopReading ends the connection once the requests that have arrived are handled.
	StopReading()

	// Only the goroutine that reads the requests may call the following.

	// Connect makes sure that there is an upstream connection. Then Client.Topics is that of its cluster.
	Connect() error
	// Flush writes what is buffered, in both directions. Call it before anything that takes time.
	Flush()
	// HasMore reports whether further requests have arrived.
	HasMore() bool
	// Wait flushes, and waits until Wake is called or changed is closed. It returns an error if giveUp
	// fires first, or if the connection ends.
	Wait(changed <-chan struct{}, giveUp <-chan time.Time) error
	// RoundTrip sends one of Oncegate's own requests after the client's. await waits for the response, and may be
	// called once. So several requests can share a round trip.
	RoundTrip(kmsg.Request) (await func() ([]byte, error))
	// Reads counts the reads from the client. Requests that have come together see the same number.
	Reads() uint64
	// Consumed returns where the current request ends in the client's bytes; see Cutoff.
	Consumed() int64
}

// Cutoff is a point in a client's requests. The zero value has passed.
type Cutoff struct {
	Bytes int64
	Idles uint64 // how often the connection had been found idle
}

// ProtocolError is a response from the broker that can't be right. The connection ends, since
// sending the requests again would not help.
type ProtocolError struct{ Fault string }

func (e *ProtocolError) Error() string { return e.Fault }

// ErrClientMustResend ends a connection without a response, so that the client sends again. That is needed if
//   - the broker refuses a batch of which an earlier copy may be stored,
//   - the broker may have refused an earlier copy in a response that was lost, or
//   - the broker may have forgotten an earlier copy.
var ErrClientMustResend = errors.New("the broker refused a batch that may be stored")

// OnOwnStack runs f in a new goroutine, and waits for it. It is for rare work that needs a deep
// stack, which an idle connection would keep.
func OnOwnStack(f func()) {
	var running sync.WaitGroup
	running.Go(f)
	running.Wait()
}
