package relay

import (
	"time"

	"github.com/oncegate/oncegate/internal/peer"
)

// A client that is ahead of its broker has a backlog: requests that wait in its own kernel. If it
// gives up and closes the connection, that news waits behind them. Oncegate has to learn it before
//
//   - it writes a success. The client's kernel would answer with a reset, and after a reset a written
//     success counts as delivered. So the first byte of the answers goes ahead of the others.
//   - it decides on the client's retry, which comes over a new connection. So it asks the kernel about
//     the older connections. To a client on another machine it sends a byte of the next answer early.
//
// The times in this file only say how often Oncegate looks. What it finds is the kernel's word.

// BacklogAfter is how long a client has to be ahead before Oncegate looks.
const BacklogAfter = 100 * time.Millisecond

// hasBacklog reports whether the client has been ahead for a while.
func (o *outbox) hasBacklog(now int64) bool {
	if now-o.caughtUp.Load() < int64(BacklogAfter) {
		return false
	}
	if peer.Unread(o.s.socket) == 0 {
		o.caughtUp.Store(now)
		return false
	}
	return true
}

// writeFirstByte writes the first of the gathered bytes. If the client has gone, that is noted, and
// the others must not be written; mu is held.
func (o *outbox) writeFirstByte(now int64) {
	if first := o.parts[0]; len(first) > 1 {
		o.parts[0] = first[1:]
		o.size--
		o.probe(first[:1], time.Duration(now-o.wroteAt.Load())/8) // a busy client loses little time
	}
}

// probe writes a byte, and notes the client's end if its kernel refuses it; mu is held.
func (o *outbox) probe(b []byte, patience time.Duration) {
	o.written.Add(1)
	if _, err := o.s.socket.Write(b); err != nil || peer.Refuses(o.s.socket, patience) {
		o.noteEnd()
	}
}

// lookForEnd notes the end of the client's connection if it waits behind a backlog. For each answer,
// only one byte can be sent early; mayProbe says whether to use it.
func (o *outbox) lookForEnd(now int64, mayProbe bool) {
	if o.s.client.Ended.Load() || !o.hasBacklog(now) {
		return
	}
	switch end, known := o.s.cfg.Neighbour(o.s.socket); {
	case end.Closed || o.s.client.Gone.Load():
		o.noteEnd()
	case !known && mayProbe:
		o.writeEarlyByte()
	}
}

// writeEarlyByte writes the first byte of an answer that the broker has not given yet. That is the
// highest byte of its length, which is zero for a Produce answer.
func (o *outbox) writeEarlyByte() {
	if !o.mu.TryLock() { // the answers that are being written find it out
		return
	}
	defer o.mu.Unlock()
	if o.early || o.size > 0 || o.s.client.Gone.Load() || !o.answersProduceNext() {
		return
	}
	o.early = true
	o.probe([]byte{0}, BacklogAfter)
}

// answersProduceNext reports whether the client's next answer is that to a Produce request.
func (o *outbox) answersProduceNext() bool {
	o.s.mu.Lock()
	defer o.s.mu.Unlock()
	for i := range o.s.pending.size {
		if p := o.s.pending.at(i); !p.silent() {
			return len(p.Batches) > 0
		}
	}
	return false
}
