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
	// Queued returns the i-th oldest request without an answer, nil behind the last. The lock is held.
	Queued(i int) *Request
	// Wake ends a Wait, or the next one.
	Wake()
	// FlushResponses writes the answers that are gathered.
	FlushResponses()
	// LookForEnd notes the client's end if the news waits behind a backlog. mayProbe allows sending
	// the first byte of an answer for that.
	LookForEnd(now int64, mayProbe bool)
	// HasUnread reports whether requests wait in the kernel.
	HasUnread() bool
	// End notes now that the client gets no more answers.
	End()
	// Kill ends the connection.
	Kill()

	// Only the goroutine that reads the requests may call the following.

	// Connect makes sure that there is an upstream connection. Then Client.Topics is that of its cluster.
	Connect() error
	// Flush writes what is gathered, in both directions. Call it before anything that takes time.
	Flush()
	// FlushRequests is Flush for a caller that does not wait afterwards.
	FlushRequests()
	// HasMore reports whether further requests have arrived.
	HasMore() bool
	// Wait flushes, and waits until Wake is called, changed is closed, or giveUp fires. The last is an
	// error, and so is the end of the connection.
	Wait(changed <-chan struct{}, giveUp <-chan time.Time) error
	// RoundTrip sends a request of Oncegate's own behind the client's. await waits for the answer, and may be
	// called once. So several questions can share a round trip.
	RoundTrip(kmsg.Request) (await func() ([]byte, error))
	// Reads counts the reads from the client. Requests that have come together see the same number.
	Reads() uint64
	// StopReading ends the connection once the requests that have arrived are handled.
	StopReading()
	// StopWhenCaughtUp is StopReading, once no request waits.
	StopWhenCaughtUp()
}

// ProtocolError is an answer from the broker that can't be right. The connection ends, since
// sending the requests again would not help.
type ProtocolError struct{ Fault string }

func (e *ProtocolError) Error() string { return e.Fault }

// ErrCopyRefused ends a connection without an answer, so that the client sends again. That is needed
// if the broker refuses a batch of which an earlier copy may be stored, if it may have refused an
// earlier copy unheard, or if it may have forgotten one. It is also needed if dead letters can't be
// written after the broker's success.
var ErrCopyRefused = errors.New("the broker refused a batch that may be stored")

// OnOwnStack runs f in a new goroutine, and waits for it. It is for rare work that needs a deep
// stack, which an idle connection would keep.
func OnOwnStack(f func()) {
	var running sync.WaitGroup
	running.Go(f)
	running.Wait()
}
