package stamping

import (
	"errors"
	"slices"
	"time"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/topics"
	"github.com/oncegate/oncegate/proxy/writer"
)

// A closed connection may still have unread requests. Their program may have exited, so they are written. The client's
// other connections wait until they are queued. That keeps the order, and only queued requests leave receipts for their retries.
//
// If a newer connection has not waited, it may have written their retries, and newer values. Only then are they dropped.

// ErrOvertaken ends such a connection. Nobody got a success for its unread requests.
var ErrOvertaken = errors.New("the client has come back on another connection")

// NoteClosed is called once, when the client is seen to have closed the connection. isDirect is peer.IsDirect for it. Any
// goroutine may call it.
func (s *Step) NoteClosed(isDirect bool) {
	// A network can delay the requests and the close, until a newer connection has brought their retries. On loopback, a
	// connection that has written while this one was open belongs to another program; late.go has the exception.
	if !isDirect && s.cfg.Writers.IsFollowed(s.client.Digest(), s.client.Link) {
		s.client.IsPassed.Store(true)
	}
	s.cfg.Writers.NoteClosed(s.client.Digest(), s.client.Link, s.mayQueueMore)
}

// mayQueueMore reports whether a closed connection is still worth waiting for.
func (s *Step) mayQueueMore(link dedup.Link) bool { return isWorthWaitingFor(s.cfg.Clients.Find(link)) }

func isWorthWaitingFor(c *step.Client) bool {
	return c != nil && !c.IsPassed.Load() && c.Writers.(*writer.Set).IsReading()
}

// awaitClosed waits until the client's closed connections have queued their requests, if these may be for p's partitions.
// That includes newer connections, since a pool sends their retries over any other. But a closed connection waits only for older
// ones, so that no two wait for each other.
//
// It begins with the newest, which waits for the others itself. So the end of one connection wakes only the next in line.
func (s *Step) awaitClosed(p *step.Request) {
	all := s.identity.Closed(s.mayQueueMore)
	if len(all) == 0 {
		return
	}
	deadline := time.Now().Add(s.cfg.GiveUp)
	for _, link := range slices.Backward(all) {
		if link >= s.client.Link && s.client.Disconnected.Load() {
			continue
		}
		other := s.cfg.Clients.Find(link)
		if other == s.client || !isWorthWaitingFor(other) || !s.mayShare(p, other) {
			continue
		}
		hasQueued := s.set.AwaitClosed(other.Writers.(*writer.Set), deadline)
		if !hasQueued && link < s.client.Link && s.client.Ctx.Err() == nil {
			other.IsPassed.Store(true)
		}
	}
}

// mayShare reports whether a closed connection's requests may be for one of p's partitions. If its partition or its broker
// hangs, that must not hold up the writes to others.
func (s *Step) mayShare(p *step.Request, other *step.Client) bool {
	named := other.NamedUpTo.Load() // before the look at its partitions, so that those are complete
	for i := range p.Stamps {
		at := p.Stamps[i].Place
		if at.Client != "" && s.identity.HasWritten(other.Link, topics.Partition{Topic: at.Topic, Index: at.Partition}) {
			return true
		}
	}
	return !s.isOtherBroker(other.Endpoint) && named < other.Conn.Cutoff().Bytes
}

// isOvertaken reports whether p must be dropped, since a newer connection has written to one of its partitions without
// waiting for it.
func (s *Step) isOvertaken(p *step.Request) bool {
	if p.Acks0 || !s.client.IsPassed.Load() {
		return false
	}
	isNewest, _ := s.registerWrite(p)
	return !isNewest
}
