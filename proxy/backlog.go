package proxy

import (
	"time"

	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/proxy/topics"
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

// backlogAfter is how long a client has to be ahead before Oncegate looks.
const backlogAfter = 100 * time.Millisecond

// hasBacklog reports whether the client has been ahead for a while.
func (s *session) hasBacklog(now int64) bool {
	if now-s.caughtUp.Load() < int64(backlogAfter) {
		return false
	}
	if peer.Unread(s.client) == 0 {
		s.caughtUp.Store(now)
		return false
	}
	return true
}

// writeFirstByte writes the first of the gathered bytes. If the client has gone, that is noted, and
// the others must not be written; out.mu is held.
func (s *session) writeFirstByte(now int64) {
	if first := s.out.parts[0]; len(first) > 1 {
		s.out.parts[0] = first[1:]
		s.out.size--
		s.probe(first[:1], time.Duration(now-s.out.wroteAt.Load())/8) // a busy client loses little time
	}
}

// probe writes a byte, and notes the client's end if its kernel refuses it; out.mu is held.
func (s *session) probe(b []byte, patience time.Duration) {
	s.out.written.Add(1)
	if _, err := s.client.Write(b); err != nil || peer.Refuses(s.client, patience) {
		s.proxy.noteEnd(s)
	}
}

// lookBeside looks for the end of the client's connections that write to p's partitions, this one
// included. joins is set if this connection has just begun to write to one of them.
func (s *requests) lookBeside(p *pending, joins bool) {
	now := s.proxy.now()
	for i := range p.stamps {
		at := p.stamps[i].Place
		for _, link := range s.writer.Beside(topics.Partition{Topic: at.Topic, Index: at.Partition}, joins, now, int64(backlogAfter/2)) {
			if other, ok := s.proxy.links.Load(link); ok {
				other.(*session).lookForEnd(now, joins)
			}
		}
	}
}

// lookForEnd notes the end of the client's connection if it waits behind a backlog. For each answer,
// only one byte can be sent early; mayProbe says whether to use it.
func (s *session) lookForEnd(now int64, mayProbe bool) {
	if s.out.ended.Load() || !s.hasBacklog(now) {
		return
	}
	switch end, known := s.proxy.cfg.neighbour(s.client); {
	case end.Closed || s.out.gone.Load():
		s.proxy.noteEnd(s)
	case !known && mayProbe:
		s.writeEarlyByte()
	}
}

// writeEarlyByte writes the first byte of an answer that the broker has not given yet. That is the
// highest byte of its length, which is zero for a Produce answer.
func (s *session) writeEarlyByte() {
	if !s.out.mu.TryLock() { // the answers that are being written find it out
		return
	}
	defer s.out.mu.Unlock()
	if s.out.early || s.out.size > 0 || s.out.gone.Load() || !s.answersProduceNext() {
		return
	}
	s.out.early = true
	s.probe([]byte{0}, backlogAfter)
}

// answersProduceNext reports whether the client's next answer is that to a Produce request.
func (s *session) answersProduceNext() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.pending.size {
		if p := s.pending.at(i); !p.silent() {
			return len(p.batches) > 0
		}
	}
	return false
}
