package redisstore

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/internal/recent"
)

// A store that keeps answering is slow, and not down. So no call has a deadline of its own. The client library gives the
// timeout to each step: to connect, to write, and to read. A patientConn begins that time anew whenever the server says
// something. If it does pass, the library must not try again, or a dead store would be noticed only after four timeouts.
//
// The library does not tell which call uses which connection. So patience goes by all calls that are running.

// patience knows the calls that wait for the store. It is safe for concurrent use.
type patience struct {
	timeout time.Duration

	mu     sync.Mutex
	calls  map[*call]bool
	slowAt recent.Map[string, time.Time] // when each server has last given an answer that took long
}

type call struct {
	caller context.Context
	began  time.Time
	// stop keeps the library from another attempt. It does not disturb one that is being answered.
	stop context.CancelCauseFunc
}

func newPatience(timeout time.Duration) *patience {
	p := &patience{timeout: timeout, calls: make(map[*call]bool)}
	p.slowAt.Min = 1024
	return p
}

// await runs a call of the library. It fails once a server has been silent for the timeout, or at most so long after ctx has ended.
func (p *patience) await(ctx context.Context, f func(context.Context) error) error {
	within, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	c := &call{caller: ctx, began: time.Now(), stop: stop}
	p.mu.Lock()
	p.calls[c] = true
	p.mu.Unlock()
	err := f(within)
	p.mu.Lock()
	delete(p.calls, c)
	p.mu.Unlock()
	if within.Err() != nil && errors.Is(err, context.Canceled) {
		return context.Cause(within)
	}
	return err
}

// noteError stops the calls that may have met a silent server: those that have waited for about the timeout.
func (p *patience) noteError(err error) {
	if !isTimeout(err) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.calls {
		if time.Since(c.began) >= p.timeout*9/10 {
			c.stop(err)
		}
	}
}

// lasts reports whether an answer earns a server more time. It does not while a caller wants to leave, as in a shutdown. The
// other calls then have only the timeout, which is three times what they should take.
func (p *patience) lasts() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.calls {
		if c.caller.Err() != nil {
			return false
		}
	}
	return true
}

// noteSlowAnswer records that a server has answered after a long wait.
func (p *patience) noteSlowAnswer(server string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.slowAt.Put(server, time.Now())
}

// maxTurn is how many timeouts a connection may wait for its turn. It may be the only one that is broken.
const maxTurn = 8

// extension returns a new deadline for a connection that has timed out. A busy server serves its connections in turn, so a slow
// answer on another one counts, too. A quick one does not: it would show that this connection is broken.
func (p *patience) extension(server string, waited time.Duration) (deadline time.Time, isGiven bool) {
	p.mu.Lock()
	slowAt, _ := p.slowAt.Get(server)
	p.mu.Unlock()
	deadline = slowAt.Add(p.timeout)
	isProbe := waited < p.timeout/2 // the library only looks whether anything has come
	return deadline, time.Now().Before(deadline) && !isProbe && waited < maxTurn*p.timeout && p.lasts()
}

// patientConn is a connection that times out only if its server is silent. It lies below TLS, which would not survive the
// short deadlines of Write.
type patientConn struct {
	net.Conn
	server   string // its address
	patience *patience
	early    bytes.Buffer // the answers that have come while Write was waiting

	writeDeadline atomic.Int64
}

// Read implements net.Conn.
func (c *patientConn) Read(p []byte) (n int, err error) {
	if c.early.Len() > 0 {
		n, err = c.early.Read(p)
	} else {
		n, err = c.awaitAnswer(p)
	}
	if err != nil {
		c.patience.noteError(err)
	} else if c.patience.lasts() {
		c.SetReadDeadline(time.Now().Add(c.patience.timeout))
	}
	return n, err
}

func (c *patientConn) awaitAnswer(p []byte) (int, error) {
	for began := time.Now(); ; {
		n, err := c.Conn.Read(p)
		waited := time.Since(began)
		if err == nil && waited > c.patience.timeout/4 {
			c.patience.noteSlowAnswer(c.server)
		}
		if err == nil || !isTimeout(err) {
			return n, err
		}
		deadline, isGiven := c.patience.extension(c.server, waited)
		if !isGiven {
			return n, err
		}
		c.SetReadDeadline(deadline)
	}
}

// Write implements net.Conn. The library writes a whole pipeline before it reads. A slow server makes room for more only in
// large steps, so Write looks for answers while it waits.
func (c *patientConn) Write(p []byte) (written int, err error) {
	timeout := c.patience.timeout
	for {
		c.Conn.SetWriteDeadline(time.Now().Add(timeout / 16))
		n, err := c.Conn.Write(p[written:])
		written += n
		if err == nil || !isTimeout(err) {
			return written, err
		}
		if c.readEarly() && c.patience.lasts() {
			c.SetWriteDeadline(time.Now().Add(timeout))
		}
		if time.Now().UnixNano() >= c.writeDeadline.Load() {
			c.patience.noteError(err)
			return written, err
		}
	}
}

// SetWriteDeadline implements net.Conn. The library sets one for each pipeline.
func (c *patientConn) SetWriteDeadline(t time.Time) error {
	c.writeDeadline.Store(t.UnixNano())
	return nil
}

// readEarly keeps the answers that have come, and reports whether there were any.
func (c *patientConn) readEarly() bool {
	c.SetReadDeadline(time.Now().Add(c.patience.timeout / 256))
	n, _ := c.early.ReadFrom(c.Conn) // it ends with a timeout; any other error will come again
	c.SetReadDeadline(time.Now().Add(c.patience.timeout))
	return n > 0
}
