package relay

import (
	"bytes"
	"errors"
	"iter"
	"net"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy/step"
)

// uplink is a session's connection to its broker.
type uplink struct {
	s        *Session
	mu       chanMutex      // serialises writing, connecting and sending again
	conn     net.Conn       // nil before the first request, and while isDetached is set; changed under mu and the session's mu
	done     chan struct{}  // closed when the response goroutine has ended; nil before the first connection
	writing  [][]byte       // segments that are being written; swapped with unsent
	nextHeld []*frame.Chunk // swapped with held
	writer   frame.Writer
	wasReset atomic.Bool // a write has found conn reset; the kernel tells that only once
	gaveUp   atomic.Bool // the broker has been silent for too long; see watchdog.go

	isWriting  atomic.Bool // segments are being written
	isFlushDue atomic.Bool // a goroutine is about to call flush
	flushSoon  func()      // that goroutine's function

	// Guarded by the session's mu.
	requests       queue[forwarded] // those that wait for a response from this broker, in their order
	isDetached     bool             // see detach.go
	atOtherBrokers int              // how many requests askElsewhere has sent that have no response yet
	passesAcks0    bool             // a request without a response was forwarded
	unsent         [][]byte         // requests that are buffered but not written yet
	held           []*frame.Chunk   // the memory of the writer's requests among them
	lastIsAcks0    bool             // the last forwarded request gets no response (acks=0)
	renewal        renewal
}

// chanMutex may be held while waiting for the network or a timer. It is a channel, so that the clock
// of testing/synctest goes on while a goroutine waits for it.
type chanMutex chan struct{}

func (m chanMutex) Lock()   { m <- struct{}{} }
func (m chanMutex) Unlock() { <-m }

// forwarded is a request that the broker is to answer.
type forwarded struct {
	p             *pending // nil if it is the writer's
	correlationID int32
	afterAcks0    bool // the request before it gets no response (acks=0)
}

// queue adds a request that will be written upstream after the earlier ones; the session's mu is held.
func (u *uplink) queue(p *pending, correlationID int32, request []byte) {
	u.renewal.unwritten++
	u.requests.push(forwarded{p, correlationID, u.lastIsAcks0})
	u.lastIsAcks0 = false
	u.unsent = frame.Append(u.unsent, request)
}

// flush writes the buffered requests. It does not report a failed write. The response
// goroutine notices that the connection has ended, and only it decides whether the requests
// are sent again.
func (u *uplink) flush() {
	u.s.mu.Lock()
	nothing := len(u.unsent) == 0 && !u.isWriting.Load() // the caller may release memory that is being written
	u.s.mu.Unlock()
	if nothing {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.conn == nil && !u.hasUnsent() {
		return
	}
	if err := u.connectOnce(); err != nil {
		return
	}
	segments, held := u.takeUnsent(u.nextHeld)
	defer func() { u.nextHeld = release(held) }()
	defer u.isWriting.Store(false)
	if _, err := u.writer.Write(u.conn, segments); err != nil {
		if peer.IsReset(err) { // later writes fail with another error, and must not clear it
			u.wasReset.Store(true)
		}
		u.conn.Close()
	}
}

// release releases some chunks, and returns the empty list.
func release(chunks []*frame.Chunk) []*frame.Chunk {
	for _, c := range chunks {
		c.Release()
	}
	clear(chunks)
	return chunks[:0]
}

func (u *uplink) hasUnsent() bool {
	u.s.mu.Lock()
	defer u.s.mu.Unlock()
	return len(u.unsent) > 0
}

// takeUnsent returns the buffered requests, which count as written from now on; mu is held.
func (u *uplink) takeUnsent(nextHeld []*frame.Chunk) (segments [][]byte, held []*frame.Chunk) {
	u.s.mu.Lock()
	defer u.s.mu.Unlock()
	u.s.watch.Forward(u.s.cfg.Clock)
	segments = u.unsent
	u.unsent, u.writing = u.writing[:0], segments
	held, u.held = u.held, nextHeld
	u.renewal.unwritten = 0
	u.isWriting.Store(true)
	return segments, held
}

// ensureConnected makes sure that there is an upstream connection before a batch is decided on.
// Only then does Oncegate know which cluster the connection leads to, and whether the broker's
// log may have changed.
func (u *uplink) ensureConnected() error {
	if u.current() != nil {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.connectOnce()
}

// connectOnce opens an upstream connection if there is none. If that fails, it ends the
// session; mu is held.
func (u *uplink) connectOnce() error {
	if u.conn != nil {
		return nil
	}
	err := u.connect()
	if err != nil && u.done != nil {
		err = u.connectWhileWriting(err)
	}
	if err == nil {
		return nil
	}
	if u.s.client.Ctx.Err() == nil {
		wasLogged := u.s.client.Endpoint.Unreachable.Swap(true)
		if wasLogged { // clients try again all the time
			u.s.client.Log().Debug(notice.ConnectFailed.Text, zap.Error(err))
		} else {
			notice.ConnectFailed.Log(u.s.client.Log(), zap.Error(err))
		}
	}
	if u.done != nil { // the client first gets the responses that it is owed
		u.s.out.flush()
		u.s.giveUp()
		return err
	}
	// The client gets a reset, as from a broker that is down. After a normal close before the first
	// response, some clients would report a wrong configuration.
	peer.Reset(u.s.socket)
	u.s.Kill()
	return err
}

// connect opens the session's upstream connection; mu is held.
func (u *uplink) connect() error {
	if u.s.client.Ctx.Err() != nil {
		return u.s.client.Ctx.Err()
	}
	var up net.Conn
	var ends time.Time
	var err error
	ahead := u.takeAhead()
	step.OnOwnStack(func() { up, ends, err = u.s.client.Endpoint.DialAhead(u.s.client.Ctx, ahead) })
	if err != nil {
		return err
	}
	switch {
	case u.done == nil:
		u.s.client.Topics = u.s.cfg.Kafka.Topics()
	case !u.s.client.SameCluster():
		up.Close()
		return errOtherCluster
	}
	u.s.client.Endpoint.Connected()
	u.s.mu.Lock()
	u.isDetached = false
	u.adopt(up, ends)
	u.s.mu.Unlock()
	u.done = make(chan struct{})
	responses := &responseReader{s: u.s, done: u.done}
	go responses.read()
	return nil
}

var errOtherCluster = errors.New("the broker belongs to another cluster now")

// takeAhead returns the buffered requests if they may be written while connecting, and otherwise nil; mu is held.
func (u *uplink) takeAhead() []byte {
	u.s.mu.Lock()
	areHarmless := u.requests.size > 0 && u.anyBrokerAnswers() && u.requests.at(0).p.key == int16(kmsg.ApiVersions)
	u.s.mu.Unlock()
	if !areHarmless {
		return nil
	}
	segments, held := u.takeUnsent(nil)
	defer release(held)
	defer u.isWriting.Store(false)
	defer clear(segments)
	return bytes.Join(segments, nil)
}

// anyBrokerAnswers reports whether it does not matter which broker gets the unanswered requests; the session's mu is held.
func (u *uplink) anyBrokerAnswers() bool {
	for i := range u.requests.size {
		if p := u.requests.at(i).p; p == nil || !wire.AnyBrokerAnswers(p.key) {
			return false
		}
	}
	return !u.passesAcks0
}

func (u *uplink) current() net.Conn {
	u.s.mu.Lock()
	defer u.s.mu.Unlock()
	return u.conn
}

// written returns the unanswered requests that were written upstream, except the writer's. Requests that came while
// there was no connection are written later; the session's mu is held.
func (u *uplink) written() iter.Seq[forwarded] {
	return func(yield func(forwarded) bool) {
		for i := range u.requests.size - u.renewal.unwritten {
			if f := u.requests.at(i); f.p != nil && !yield(f) {
				return
			}
		}
	}
}
