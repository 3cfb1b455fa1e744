package stamping

import (
	"sync"
	"time"

	"github.com/oncegate/oncegate/proxy/conn/endpoint"
	"github.com/oncegate/oncegate/proxy/retries/connections"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/topics"
	"github.com/oncegate/oncegate/proxy/writer"
)

// A client may have several connections. Its retry often comes over another connection than the first attempt.

// Register records that the connection belongs to the client with its current user and client id.
func (s *Step) Register() { s.identity = s.cfg.Writers.Joins(s.client.Digest(), s.client.Endpoint) }

// Unregister undoes Register.
func (s *Step) Unregister() {
	if s.identity != nil {
		s.cfg.Writers.Leaves(s.identity)
		s.identity = nil
	}
}

// otherBroker is a connection of the client to another broker, over which it has written to a batch's partition.
type otherBroker struct {
	batch int
	set   *writer.Set
}

// checkNotOvertaken records that the client writes to p's partitions over this connection. If it has just moved here
// from other brokers, the result lists those connections. It waits for the connections that the client has closed.
// The error is ErrOvertaken; see overtaken.go.
func (s *Step) checkNotOvertaken(p *step.Request) (others []otherBroker, err error) {
	if !s.hasWritten && s.cfg.Writers.HasSeveral(s.identity.Writer) {
		s.cfg.Ends.Look() // a closed connection may not have got as far as to name its partitions
		s.identity.CallOthers()
		s.lateness.room = firstBytes
	}
	s.hasWritten = true
	before := s.identity.Joined()
	_, alone := s.registerWrite(p)
	s.client.NamedUpTo.Store(s.conn.Consumed())
	if !alone {
		// The client may have closed another connection, and may now be sending those requests again. Requests
		// that were read together need only one check, unless a connection has begun to write meanwhile.
		check := disconnectCheck{reads: s.conn.Reads(), joined: s.identity.Joined()}
		if check != s.lastCheck {
			s.lastCheck = check
			s.checkForDisconnects(p, check.joined != before)
			s.cfg.Ends.Look()
		}
		others = s.formerBrokers(p, check.joined != before)
	}
	if !p.Acks0 {
		s.awaitClosed(p)
	}
	if s.isOvertaken(p) {
		return nil, ErrOvertaken
	}
	return others, nil
}

// NoteBacklog records whether unread requests may hide the end of the connection. Any goroutine may call it.
func (s *Step) NoteBacklog(has bool) {
	s.backlog.Lock()
	defer s.backlog.Unlock()
	client := ""
	if has {
		client = s.client.Digest()
	}
	if client == s.backlog.client {
		return
	}
	s.cfg.Writers.NoteBacklog(s.backlog.client, s.client.Link, false)
	s.cfg.Writers.NoteBacklog(client, s.client.Link, true)
	s.backlog.client = client
}

// notedBacklog is the client for which Config.Writers lists a connection as having a backlog; "" for none.
type notedBacklog struct {
	sync.Mutex
	client string
}

// disconnectCheck holds the values of Conn.Reads and Writer.Joined at a check for closed connections.
type disconnectCheck struct{ reads, joined uint64 }

// checkInterval is the time between two checks of the same connections.
const checkInterval = 50 * time.Millisecond

// checkForDisconnects checks whether the client has closed any of its connections that write to p's
// partitions. That includes this one. isNewWriter is set if this connection has just begun to write to one of
// the partitions.
func (s *Step) checkForDisconnects(p *step.Request, isNewWriter bool) {
	partitions := make([]topics.Partition, 0, 64) // stays on the stack for most requests
	for i := range p.Stamps {
		at := &p.Stamps[i].Place
		partitions = append(partitions, topics.Partition{Topic: at.Topic, Index: at.Partition})
	}
	now := s.cfg.Clock.Now()
	for _, link := range s.identity.Sharing(partitions, isNewWriter, now, int64(checkInterval)) {
		if other := s.cfg.Clients.Find(link); other != nil {
			other.Conn.CheckForDisconnect(now, isNewWriter)
		}
	}
}

// formerBrokers returns the client's connections to other brokers, for each partition of p whose last batch has
// come over one of them. Two connections to one broker are two programs, so neither waits for the other.
// isNewWriter is as for checkForDisconnects.
func (s *Step) formerBrokers(p *step.Request, isNewWriter bool) (all []otherBroker) {
	for i := range p.Stamps {
		at := p.Stamps[i].Place
		if !p.Stamps[i].IsForWriter() {
			continue
		}
		links := s.identity.MovedFrom(topics.Partition{Topic: at.Topic, Index: at.Partition}, s.client.Endpoint, isNewWriter)
		if carrier := s.carrierIn(at); links == nil && carrier != nil && !s.mayMove(p) { // an earlier request has moved there
			links = append(links, carrier.Link)
		}
		for _, link := range links {
			if other := s.cfg.Clients.Find(link); other != nil && s.isOtherBroker(other.Endpoint) {
				all = append(all, otherBroker{i, other.Writers.(*writer.Set)})
			}
		}
	}
	return all
}

// isOtherBroker reports whether an endpoint may lead to another broker than this connection's.
func (s *Step) isOtherBroker(e *endpoint.Endpoint) bool {
	isBootstrap := e.Node < 0 || s.client.Endpoint.Node < 0
	return e != s.client.Endpoint && (!isBootstrap || len(s.cfg.Cluster.Brokers()) > 1)
}

// registerWrite records that the client writes to p's partitions over this connection. newest is
// false if the client has written to one of them over a newer connection. alone is false if it
// has written to one over another connection that may still be open.
func (s *Step) registerWrite(p *step.Request) (newest, alone bool) {
	newest, alone = true, true
	for i := range p.Stamps {
		at := &p.Stamps[i].Place
		current := soleWriter{s.identity.Writer, topics.Partition{Topic: at.Topic, Index: at.Partition}, s.identity.Joined()}
		if at.Client == "" || current == s.soleWriter {
			continue
		}
		newestHere, aloneHere := s.identity.Begin(s.client.Link, current.to, s.cfg.Clients.Has)
		if newestHere && aloneHere {
			s.soleWriter = current
		}
		newest = newest && newestHere
		alone = alone && aloneHere
	}
	return newest, alone
}

// soleWriter is a partition that a client writes to over one connection only. That stays true until
// Writer.Joined changes. Remembering it avoids a lock that all connections of the client share.
type soleWriter struct {
	writer *connections.Writer
	to     topics.Partition
	joined uint64 // read before Writer.Begin, so that no change is missed
}
