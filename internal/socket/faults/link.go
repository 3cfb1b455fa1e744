package faults

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/socket/peer"
)

// link is one client's connection, and the connection to the target that belongs to it.
type link struct {
	client, server *net.TCPConn
	plan           *Plan
	pace           *pace
	passed         *atomic.Int64 // counts the responses
	frozen         atomic.Bool
	hungUp         atomic.Bool  // see hangUp
	pending        chan request // in the order of the responses
	self           *net.TCPAddr // replaces broker addresses in responses; nil: they stay
	closed         chan struct{}
	once           sync.Once
}

func newLink(client, server *net.TCPConn, p *Proxy) *link {
	return &link{
		client:  client,
		server:  server,
		plan:    p.plan,
		pace:    &p.pace,
		passed:  &p.answers,
		pending: make(chan request, 1<<12),
		closed:  make(chan struct{}),
	}
}

// notify tells the plan's Watch that a Produce request has reached a moment. It returns when Watch
// returns.
func (l *link) notify(r request, m Moment) {
	if l.plan.Watch != nil && r.produce && r.expectsResponse {
		l.plan.Watch(Passage{m, r.client})
	}
}

// hold returns when a frame may pass. That depends on the proxy's pace; on a
// half-open connection no frame passes any more.
func (l *link) hold() {
	l.pace.wait(l.closed)
	if l.frozen.Load() {
		<-l.closed
	}
}

func (l *link) run() {
	var back sync.WaitGroup
	back.Go(l.responses)
	l.requests()
	back.Wait()
	l.closeBoth()
}

// closeBoth closes both connections immediately. Frames that are held back are released only after
// that, or they could still pass.
func (l *link) closeBoth() {
	l.once.Do(func() {
		l.server.Close()
		l.client.Close()
		close(l.closed)
	})
}

// hangUp ends the link like a client that gives up waiting: the client has read all responses so
// far, and its kernel refuses later ones. So no response is lost that the client's kernel has
// acknowledged.
func (l *link) hangUp() {
	l.hungUp.Store(true)
	l.server.CloseWrite()
	// The end of the stream must arrive first. If the kernel's refusal arrived earlier, it
	// would look like a reset, and nobody would know what the client has read. After a burst of
	// requests, TCP holds the end back for a while.
	for until := time.Now().Add(drainTime); peer.Sending(l.server) && time.Now().Before(until); {
		time.Sleep(time.Millisecond)
	}
	time.Sleep(time.Millisecond)
	l.server.CloseRead()
}

// letRead ends the link after hangUp, and lets the client read the responses that were sent to it.
// Closing its side with unread requests would reset the connection, and the client might lose these
// responses.
func (l *link) letRead() {
	l.server.Close()
	// kafka-python throws a response away if it reads it together with the connection's end.
	time.Sleep(100 * time.Millisecond)
	l.client.CloseWrite()
	l.client.SetReadDeadline(time.Now().Add(drainTime))
	io.Copy(io.Discard, l.client)
}

// cut closes the client's side. The target only learns that no more requests come, and its
// responses are discarded for a while. Closing with unread responses would reset the connection,
// and the target would lose requests that it hasn't read yet.
func (l *link) cut() {
	l.client.Close()
	l.server.CloseWrite()
	l.server.SetReadDeadline(time.Now().Add(drainTime))
}

// drainTime is how long a target may take to end a connection after cut.
const drainTime = 2 * time.Second

func (l *link) requests() {
	defer close(l.pending)
	in := bufio.NewReaderSize(l.client, 64<<10)
	for {
		frame, err := readFrame(in)
		if err != nil {
			l.hold()
		}
		if errors.Is(err, io.EOF) {
			// The client's own kernel would do the same: data that was sent still
			// arrives, and later responses are refused, not acknowledged.
			l.hangUp()
			return
		}
		if err != nil {
			l.cut()
			return
		}
		req := parseRequest(frame)
		if req.produce && req.expectsResponse {
			req.fault = l.plan.draw()
		}
		fault := req.fault
		if fault == CutBefore {
			l.plan.happened(fault)
			l.hangUp()
			return
		}
		if req.expectsResponse {
			select {
			case l.pending <- req:
			case <-l.closed:
				return
			}
		}
		l.notify(req, Asked)
		l.hold()
		if _, err := l.server.Write(frame); err != nil {
			l.closeBoth()
			return
		}
		switch fault {
		case CutAfter:
			l.plan.happened(fault)
			l.hangUp()
			return
		case Freeze:
			<-l.closed
			return
		}
	}
}

// responses forwards responses until one side ends.
func (l *link) responses() {
	defer l.closeBoth()
	in := bufio.NewReaderSize(l.server, 64<<10)
	mute := false
	for {
		frame, err := readFrame(in)
		if err != nil && l.hungUp.Load() {
			l.letRead()
			return
		}
		if err != nil {
			l.hold()
			if errors.Is(err, syscall.ECONNRESET) {
				l.client.SetLinger(0)
			}
			return
		}
		req, ok := l.received(frame)
		switch fault := req.fault; fault {
		case LoseAck, ResetAck:
			l.plan.happened(fault)
			if fault == ResetAck {
				l.client.SetLinger(0)
			}
			l.cut()
			l.discard(in)
			return
		case Freeze:
			l.plan.happened(fault)
			<-l.closed
			return
		case Mute:
			l.plan.happened(fault)
			mute = true
		case DelayAck:
			l.plan.happened(fault)
			select {
			case <-time.After(l.plan.Delay):
			case <-l.closed:
				return
			}
		}
		if mute {
			continue
		}
		l.notify(req, Answered)
		l.hold()
		if ok && l.self != nil {
			frame, err = l.readdress(req, frame)
		}
		if ok && err == nil {
			_, err = l.client.Write(frame)
			l.passed.Add(1)
			l.notify(req, Returned)
		}
		if !ok || err != nil {
			l.cut()
			l.discard(in)
			return
		}
	}
}

// received returns the request that a response belongs to, and tells the plan.
func (l *link) received(resp []byte) (req request, ok bool) {
	req, ok = <-l.pending
	if req.produce && l.plan.Received != nil {
		l.plan.Received(req.frame[4:], resp[4:])
	}
	return req, ok
}

// discard reads the responses that can't be passed on any more.
func (l *link) discard(in *bufio.Reader) {
	for resp, err := readFrame(in); err == nil; resp, err = readFrame(in) {
		l.received(resp)
	}
}

// readFrame returns the next frame with its length prefix.
func readFrame(in *bufio.Reader) ([]byte, error) {
	head, err := in.Peek(4)
	if err != nil {
		return nil, err
	}
	frame := make([]byte, 4+binary.BigEndian.Uint32(head))
	_, err = io.ReadFull(in, frame)
	return frame, err
}

// request holds what a link must know about a request.
type request struct {
	frame           []byte
	key, version    int16
	produce         bool
	client          string // its id; Produce only
	expectsResponse bool   // false only for Produce with acks=0
	fault           Kind
}

func parseRequest(frame []byte) request {
	r := kbin.Reader{Src: frame[4:]}
	req := request{frame: frame, key: r.Int16(), version: r.Int16(), expectsResponse: true}
	req.produce = req.key == int16(kmsg.Produce)
	if !req.produce {
		return req
	}
	r.Int32() // correlation id
	if id := r.NullableString(); id != nil {
		req.client = *id
	}
	if req.version >= 9 {
		for range r.Uvarint() { // tagged fields of the header
			r.Uvarint()
			r.Span(int(r.Uvarint()))
		}
		r.CompactNullableString() // transactional id
	} else {
		r.NullableString()
	}
	acks := r.Int16()
	req.expectsResponse = !r.Ok() || acks != 0
	return req
}

// readdress replaces the broker addresses in a response with the proxy's own.
func (l *link) readdress(req request, frame []byte) ([]byte, error) {
	if !wire.CarriesAddresses(req.key, req.version) {
		return frame, nil
	}
	body, err := wire.RewriteAddresses(req.key, req.version, frame[4:], func(wire.Address) (string, int32) {
		return l.self.IP.String(), int32(l.self.Port)
	})
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...), err
}
