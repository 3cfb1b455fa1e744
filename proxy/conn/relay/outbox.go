package relay

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/socket/peer"
)

// outbox buffers the responses to a client, and tracks which of them have arrived.
type outbox struct {
	s          *Session
	mu         sync.Mutex // serialises writing to the client
	parts      [][]byte   // responses that are buffered but not written yet
	size       int64      // bytes in parts
	responses  int        // how many were buffered since the last write
	writer     frame.Writer
	toRelease  *pending     // list of answered requests whose memory parts still refers to, newest first
	offered    atomic.Int64 // bytes that were offered to the kernel, or are about to be
	accepted   atomic.Int64 // how many of those bytes the kernel has accepted; their memory is free
	wroteAt    atomic.Int64 // when responses were written last
	early      bool         // the first byte of the next response is written already; see backlog.go
	produced   atomic.Bool  // a Produce request was answered
	streaming  atomic.Bool  // a large response is being passed on
	caughtUp   atomic.Int64 // when the kernel last held no unread request
	arrived    func() int64 // lastArrived, called only once
	noteClosed func()       // recordClose, called only once
	pacer      *pacer       // nil unless responses may be held back

	// unconfirmed holds the requests whose stamped batches were answered with success, until the
	// client's machine has acknowledged the response in TCP. The session's mu guards it.
	unconfirmed      queue[*pending]
	unconfirmedBytes int // bytes that the requests in unconfirmed take
	counted          int // the part of unconfirmedBytes that is added to Config.remembered
}

// These limits say how many unconfirmed requests and bytes a session keeps before it asks the kernel which
// responses have arrived. It asks when the next request comes, since that request carries the TCP
// acknowledgement of the earlier responses. If no request comes, it asks at twice these limits.
const (
	MaxUnconfirmed      = 32
	maxUnconfirmedBytes = 96 << 10
	// If all sessions together keep more than crowdedBytes, each asks sooner. Fresh memory would cost more than that.
	crowdedBytes       = 1 << 20
	crowdedUnconfirmed = 3
	// All sessions together may use 1/UnconfirmedShare of the memory budget for this. Beyond that,
	// responses count as arrived.
	UnconfirmedShare = 8
)

// emit buffers the response to p, and the complete responses that follow it. If an earlier request still waits for the
// writer, p keeps a copy.
func (o *outbox) emit(p *pending, response []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.s.mu.Lock()
	defer o.s.mu.Unlock()
	o.bufferReady()
	if o.s.pending.at(0) == p {
		o.buffer(o.s.popPending(), response)
		o.bufferReady()
		return
	}
	if !p.isInternal() {
		p.Response = append(p.Response[:0], response...)
	}
	p.IsAnswered = true
}

// buffer appends the response to p, which has left the queue of requests. It also decides when
// p's memory is released; mu and the session's mu are held.
func (o *outbox) buffer(p *pending, response []byte) {
	o.s.watch.Gathered(&p.Request)
	if p.isInternal() || p.Acks0 {
		p.next, o.toRelease = o.toRelease, p
		return
	}
	if len(p.Batches) > 0 && !o.produced.Load() {
		o.produced.Store(true)
	}
	if len(p.Batches) > 0 && !o.s.client.Disconnected.Load() {
		o.s.pipe.NoteResponse(&p.Request)
	}
	o.noteErrors(p)
	if o.early && len(response) > 0 {
		if response[0] != 0 { // a response of 16 MiB or more can't follow the early zero byte
			o.noteDisconnect()
			peer.Cut(o.s.socket)
		}
		o.early, response = false, response[1:]
	}
	o.append(response)
	o.responses++
	p.upTo = o.offered.Load() + o.size
	if !o.s.client.MissesRecorded.Load() && p.ReportsStampedSuccess() {
		if p.cost > 0 {
			o.s.memory.Release(p.cost)
			p.cost = 0
		}
		o.unconfirmed.push(p)
		o.unconfirmedBytes += len(p.Frame)
		return
	}
	p.next, o.toRelease = o.toRelease, p
}

// append adds bytes to the buffer; mu is held.
func (o *outbox) append(b []byte) {
	if len(b) > 0 {
		o.parts = frame.Append(o.parts, b)
		o.size += int64(len(b))
	}
}

// emitReady buffers the complete responses at the head of the queue.
func (o *outbox) emitReady() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.s.mu.Lock()
	defer o.s.mu.Unlock()
	o.bufferReady()
}

// bufferReady does the work of emitReady; mu and the session's mu are held.
func (o *outbox) bufferReady() {
	for o.s.pending.size > 0 && o.s.pending.at(0).IsAnswered {
		p := o.s.popPending()
		o.buffer(p, p.Response)
	}
}

// flush writes the buffered responses, except those that the pacer holds back.
func (o *outbox) flush() {
	o.mu.Lock()
	o.s.watch.Writing(o.s.cfg.Clock, &o.s.cfg.Stats.Added)
	held := o.takeHeld()
	var pause int64 // since the last write
	if len(o.parts) > 0 && !o.s.client.Disconnected.Load() {
		now := o.s.cfg.Clock.Now()
		if o.s.pipe.HasStamped() && o.checkBacklog(now) {
			o.writeFirstByte(now)
		}
		pause = now - o.wroteAt.Swap(now)
	}
	var err error
	if len(o.parts) > 0 && !o.s.client.Disconnected.Load() {
		o.journalResponses()
		o.offered.Add(o.size) // before the client can have it
		var accepted int64
		accepted, err = o.writer.Write(o.s.socket, o.parts)
		o.accepted.Store(o.offered.Add(accepted - o.size))
	}
	clear(o.parts)
	o.parts, o.size = o.parts[:0], 0
	if err == nil && !o.s.client.Disconnected.Load() {
		o.append(held)
	}
	toRelease := o.toRelease
	o.toRelease = nil
	o.s.mu.Lock()
	o.countUnconfirmed()
	ask := o.hasMoreUnconfirmedThan(2*MaxUnconfirmed, 2*maxUnconfirmedBytes)
	expectsBurst := o.expectsBurst(pause)
	o.s.mu.Unlock()
	o.responses = 0
	o.mu.Unlock()
	if expectsBurst {
		peer.AcknowledgeAtOnce(o.s.socket)
	}
	o.s.releaseAll(toRelease)
	if err != nil {
		// The broker's responses are still read, since they say what is stored. The client's requests are
		// still read, too: without Oncegate, the broker may have stored them by now.
		o.recordDisconnect(o.arrived())
	} else if ask {
		o.forgetArrived()
	}
}

// expectsBurst reports whether the client may answer a write with several small requests. With Nagle's algorithm, as in
// kafkajs, all but the first wait for a TCP acknowledgement. Kafka's next response would bring it, but the responses to
// joined batches come with pauses. mu and the session's mu are held.
func (o *outbox) expectsBurst(pause int64) bool {
	const noticeable = 2 * time.Millisecond
	return o.responses > 1 && o.responses+o.s.pending.size > dedup.MaxInFlight && pause > int64(noticeable)
}

// journalResponses writes to the journal which successes the client is about to get; mu is held.
func (o *outbox) journalResponses() {
	if o.s.cfg.Journal == nil || o.size == 0 {
		return
	}
	o.s.mu.Lock()
	defer o.s.mu.Unlock()
	for i := o.unconfirmed.size - 1; i >= 0 && o.unconfirmed.at(i).upTo > o.offered.Load(); i-- {
		if p := o.unconfirmed.at(i); p.upTo <= o.offered.Load()+o.size { // otherwise the pacer holds it back
			o.s.pipe.BeforeDelivery(&p.Request)
		}
	}
}

// hasMoreUnconfirmedThan reports whether unconfirmed holds more than the given requests or bytes; the session's
// mu is held.
func (o *outbox) hasMoreUnconfirmedThan(requests, bytes int) bool {
	return o.unconfirmed.size > requests || o.unconfirmedBytes > bytes
}

// forgetIfMany calls forgetArrived if that is worth a system call. It always is if all sessions
// together have used half of their share.
func (o *outbox) forgetIfMany() {
	o.s.mu.Lock()
	limit, ofAll := MaxUnconfirmed, o.s.cfg.remembered.Load()
	if ofAll > crowdedBytes {
		limit = crowdedUnconfirmed
	}
	many := o.hasMoreUnconfirmedThan(limit, maxUnconfirmedBytes) || ofAll > o.s.cfg.Budget.Size()/UnconfirmedShare/2
	o.s.mu.Unlock()
	if many {
		o.forgetArrived()
	}
}

// forgetArrived releases the requests whose responses have arrived.
func (o *outbox) forgetArrived() {
	arrived := o.accepted.Load()
	if o.s.cfg.remembered.Load() < o.s.cfg.Budget.Size()/UnconfirmedShare {
		arrived = peer.Received(o.s.socket, arrived)
	}
	o.releaseDelivered(arrived)
}

// releaseDelivered releases the requests whose responses lie within the first upTo bytes that were
// written. The client has received those.
func (o *outbox) releaseDelivered(upTo int64) {
	var list *pending
	o.s.mu.Lock()
	for o.unconfirmed.size > 0 && o.unconfirmed.at(0).upTo <= upTo {
		p := o.unconfirmed.pop()
		o.unconfirmedBytes -= len(p.Frame)
		p.next, list = list, p
	}
	o.countUnconfirmed()
	o.s.mu.Unlock()
	for p := list; p != nil; p = p.next {
		o.s.pipe.Delivered(&p.Request)
	}
	o.s.releaseAll(list)
}

// countUnconfirmed updates Config.remembered, the sum of all sessions; the session's mu is held.
func (o *outbox) countUnconfirmed() {
	if more := o.unconfirmedBytes - o.counted; more != 0 {
		o.s.cfg.remembered.Add(int64(more))
		o.counted = o.unconfirmedBytes
	}
}
