// Package leaderchange keeps the messages of a client with acks=0 in order when a partition's leader moves. It is
// used for topics that have a rule.
//
// Kafka drops the requests that still wait on the connection to the former leader. Oncegate stores them at the new
// leader, which takes time. Meanwhile the client may write to the new leader. So its newer batches for that
// partition wait until the old connection has ended. Other clients with the same user, client id and host wait, too,
// since nothing tells them apart.
package leaderchange

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// Registry lists the connections that have batches for partitions whose leader has moved. The zero value
// is empty.
type Registry struct {
	mu       sync.Mutex
	draining []*drainingConn
	size     atomic.Int32
}

// drainingConn is a connection that still has batches for partitions whose leader has moved.
type drainingConn struct {
	partitions map[clientPartition]bool
	done       chan struct{}
	awaits     *drainingConn // the connection that this one waits for, or nil
}

// clientPartition is a partition to which one client writes.
type clientPartition struct {
	client, topic string
	topicID       [16]byte
	partition     int32
}

// Conn is one connection's access to the Registry. Until the connection has ended, only the goroutine that reads its
// requests may use it.
type Conn struct {
	Registry *Registry
	Client   *step.Client
	entry    *drainingConn // nil unless the connection is in the Registry
}

func (c *Conn) partitionOf(part *wire.ProducePartition) clientPartition {
	return clientPartition{c.Client.Digest(), string(part.Topic), part.TopicID, part.Index}
}

// NoteMoved records that the connection's broker no longer leads a partition. The client has to find the
// new leader. So the connection ends, once the requests that have arrived are handled.
func (c *Conn) NoteMoved(part *wire.ProducePartition) {
	c.Client.Conn.StopReading()
	r := c.Registry
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.entry == nil {
		c.entry = &drainingConn{partitions: make(map[clientPartition]bool), done: make(chan struct{})}
		r.draining = append(r.draining, c.entry)
		r.size.Add(1)
	}
	c.entry.partitions[c.partitionOf(part)] = true
}

// HasMoved reports whether NoteMoved was called for a partition.
func (c *Conn) HasMoved(part *wire.ProducePartition) bool {
	return c.entry != nil && c.entry.partitions[c.partitionOf(part)]
}

// NoteLeaderUnreachable counts a batch that can't be sent to its partition's new leader, and gives a notice.
func (c *Conn) NoteLeaderUnreachable(part *wire.ProducePartition) {
	c.Client.Common.Stats.Clients.Failed(c.Client.Name(), wire.NotLeaderOrFollower)
	c.Client.NoticeOnce(notices.Notice{
		What:   "messages with acks=0 can be lost, since Oncegate can't reach their partition's new leader",
		Remedy: "set acks=all in the client; if it logs in itself, a user for Oncegate (UPSTREAM_SASL_MECHANISM) helps, too",
		Topic:  c.Client.Topics.Name(part.Topic, part.TopicID),
	})
}

// Leave removes the connection from the Registry, and wakes the connections that wait for it.
func (c *Conn) Leave() {
	if c.entry == nil {
		return
	}
	r := c.Registry
	r.mu.Lock()
	defer r.mu.Unlock()
	r.draining = slices.DeleteFunc(r.draining, func(other *drainingConn) bool { return other == c.entry })
	r.size.Add(-1)
	c.entry.awaits = nil
	close(c.entry.done)
	c.entry = nil
}

// Await waits until no other connection has older batches for the given partitions, but no longer than GiveUp. It
// fails only if the connection has ended.
func (c *Conn) Await(parts []wire.ProducePartition) error {
	if c.Registry.size.Load() == 0 {
		return nil
	}
	giveUp := time.After(c.Client.Common.GiveUp)
	for {
		older, wouldDeadlock := c.beginWaiting(parts)
		if older == nil {
			return nil
		}
		if wouldDeadlock {
			c.Leave()
		}
		if err := c.Client.Conn.Wait(older.done, giveUp); err != nil {
			c.stopWaiting()
			return c.Client.Ctx.Err()
		}
	}
}

// stopWaiting records that this connection waits for no other.
func (c *Conn) stopWaiting() {
	c.Registry.mu.Lock()
	defer c.Registry.mu.Unlock()
	if c.entry != nil {
		c.entry.awaits = nil
	}
}

// beginWaiting returns a connection that has older batches for the given partitions, or nil. It records that this
// connection waits for that one, unless they would wait for each other.
func (c *Conn) beginWaiting(parts []wire.ProducePartition) (older *drainingConn, wouldDeadlock bool) {
	r := c.Registry
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := 0; i < len(parts) && older == nil; i++ {
		at := c.partitionOf(&parts[i])
		n := slices.IndexFunc(r.draining, func(other *drainingConn) bool { return other.partitions[at] })
		if n >= 0 && (c.entry == nil || !c.entry.partitions[at]) {
			older = r.draining[n]
		}
	}
	if c.entry == nil {
		return older, false
	}
	c.entry.awaits = nil
	for other := older; other != nil; other = other.awaits {
		if other == c.entry {
			return older, true
		}
	}
	c.entry.awaits = older
	return older, false
}
