package relay

import (
	"time"

	"github.com/oncegate/oncegate/internal/socket/peer"
)

// A client that sends faster than its broker reads has a backlog: requests that wait in the client's kernel.
// If the client gives up and closes the connection, the close arrives only after these requests. Oncegate
// has to learn of it earlier in two cases:
//
//   - Before it writes a success. The client's kernel would answer with a reset, and after a reset a written
//     success counts as delivered. So Oncegate first writes only one byte of the responses.
//   - Before it decides on the client's retry, which comes over a new connection. So it asks the kernel about
//     the older connections. To a client on another machine, it sends a byte of the next response early.
//
// The times in this file only control how often Oncegate checks. The result always comes from the kernel.

// BacklogAfter is how long a client's requests must have been waiting before Oncegate checks for a close.
const BacklogAfter = 100 * time.Millisecond

// minHiding is the least backlog that can hide a close, in bytes. With less, the client's kernel could still send.
const minHiding = 8 << 10

// mayHideClose reports whether so many requests are unread that a close may wait behind them.
func (s *Session) mayHideClose() bool {
	s.mu.Lock()
	isIdle := s.pending.size == 0 && !s.serving && s.position.routed.Load() >= s.reader.in.Received()
	s.mu.Unlock()
	return !isIdle && peer.Unread(s.socket) >= minHiding // idle connections are many, and need no system call
}

// checkBacklog reports whether the socket has had unread requests for BacklogAfter. If it finds none, that time begins anew.
func (o *outbox) checkBacklog(now int64) bool {
	if now-o.caughtUp.Load() < int64(BacklogAfter) {
		return false
	}
	if peer.Unread(o.s.socket) == 0 {
		o.caughtUp.Store(now)
		return false
	}
	return true
}

// writeFirstByte writes the first buffered byte. If the client has gone, it records that, and the
// other bytes must not be written; mu is held.
func (o *outbox) writeFirstByte(now int64) {
	if first := o.parts[0]; len(first) > 1 {
		o.parts[0] = first[1:]
		o.size--
		o.probe(first[:1], time.Duration(now-o.wroteAt.Load())/8) // a busy client loses little time
	}
}

// probe writes one byte. If the client's kernel refuses it, probe records the disconnect; mu is held.
func (o *outbox) probe(b []byte, patience time.Duration) {
	o.offered.Add(1)
	_, err := o.s.socket.Write(b)
	if err != nil || peer.Refuses(o.s.socket, patience) {
		o.noteDisconnect()
	}
}

// checkForDisconnect records the client's disconnect if a backlog hides it. Only one byte of each response
// can be sent early; mayProbe says whether checkForDisconnect may use that byte.
func (o *outbox) checkForDisconnect(now int64, mayProbe bool) {
	if o.s.client.MissesRecorded.Load() {
		return
	}
	// Lost packets hide a close, too. Before a new connection writes, the kernel can rule that out for a client on this machine.
	if isAsked := mayProbe && peer.IsDirect(o.s.socket); !o.checkBacklog(now) && !isAsked {
		return
	}
	end, known := o.s.cfg.Neighbour(o.s.socket)
	switch {
	case end.Closed || o.s.client.Disconnected.Load():
		o.noteDisconnect()
	case !known && mayProbe && o.checkBacklog(now):
		o.writeEarlyByte()
	}
}

// writeEarlyByte writes the first byte of a response that the broker has not given yet. That is the
// highest byte of its length, which is zero for a Produce response.
func (o *outbox) writeEarlyByte() {
	if !o.mu.TryLock() { // the write that is running will notice a disconnect
		return
	}
	defer o.mu.Unlock()
	if o.early || o.size > 0 || o.s.client.Disconnected.Load() || !o.nextResponseIsProduce() {
		return
	}
	o.early = true
	o.probe([]byte{0}, BacklogAfter)
}

// nextResponseIsProduce reports whether the client's next response is a Produce response.
func (o *outbox) nextResponseIsProduce() bool {
	o.s.mu.Lock()
	defer o.s.mu.Unlock()
	for i := range o.s.pending.size {
		if p := o.s.pending.at(i); !p.isInternal() && !p.Acks0 {
			return len(p.Batches) > 0
		}
	}
	return false
}
