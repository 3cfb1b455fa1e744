package relay

import (
	"time"

	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy/produce"
)

// noteDisconnect is called when a client has closed its connection. Its open copies must be recorded before
// its next request is decided on, on any connection.
func (o *outbox) noteDisconnect() {
	o.noteClosed()
	ended := func() {}
	if o.s.pipe.HasStamped() {
		ended = o.s.pipe.BeginDisconnect()
	}
	o.s.cfg.endings.Go(func() {
		o.recordDisconnect(o.arrived())
		ended()
	})
}

// recordClose does what must not wait until the missed responses are known. It is called once, through noteClosed.
func (o *outbox) recordClose() {
	if o.s.client.Ctx.Err() == nil {
		o.s.client.LeftAt.Store(o.s.cfg.Clock.Now())
	}
	o.s.client.Disconnected.Store(true)
	o.s.pipe.NoteClosed(peer.IsDirect(o.s.socket))
}

// allBytes is larger than the number of bytes that were ever written to a client.
const allBytes = 1<<63 - 1

// lastArrived returns how many of the written bytes the client has received, once it has
// closed the connection or its half of it. Nothing more is written to the client after that.
func (o *outbox) lastArrived() int64 {
	o.noteClosed()
	o.s.socket.SetWriteDeadline(time.Unix(1, 0)) // ends a write that waits for the client to read
	o.mu.Lock()
	written := o.offered.Load()
	o.mu.Unlock()
	return peer.Last(o.s.socket, written)
}

// recordDisconnect is called when the connection has ended. It records the requests for which the client
// surely got no success: those without a response, and those whose response has not fully arrived. arrived is
// how many bytes the client has received.
//
// After a reset, nobody knows how many bytes have arrived. The caller then counts all that were written, since
// the client may have read them.
func (o *outbox) recordDisconnect(arrived int64) {
	if o.s.client.MissesRecorded.Load() {
		return
	}
	ended := o.s.pipe.BeginDisconnect()
	defer ended()
	o.mu.Lock()
	o.s.mu.Lock()
	wasRecorded := o.s.client.MissesRecorded.Swap(true)
	if wasRecorded {
		o.s.mu.Unlock()
		o.mu.Unlock()
		return
	}
	o.s.client.Disconnected.Store(true)
	arrived = min(arrived, o.offered.Load())
	var missed produce.Missed
	for i := range o.unconfirmed.size {
		p := o.unconfirmed.at(i)
		if p.upTo > arrived {
			missed = o.s.pipe.Miss(&p.Request, missed)
		}
	}
	for i := range o.s.pending.size {
		p := o.s.pending.at(i)
		missed = o.s.pipe.Miss(&p.Request, missed)
		o.noteIfLeft(p)
	}
	o.s.pipe.ClientGone()
	o.s.mu.Unlock()
	o.mu.Unlock()
	o.s.pipe.ReadMissed(missed)
	o.releaseDelivered(allBytes)
	o.s.pipe.Writers().Settle()
}

// noteIfLeft tells the status page if the client has gone without the response to a Produce request; the session's mu is held.
func (o *outbox) noteIfLeft(p *pending) {
	if leftAt := o.s.client.LeftAt.Load(); leftAt != 0 && p.handling == handleProduce {
		o.s.pipe.NoteLeft(&p.Request, leftAt)
	}
}
