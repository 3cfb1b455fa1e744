package step

import (
	"context"
	"crypto/sha256"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/proxy/conn/endpoint"
	"github.com/oncegate/oncegate/proxy/report/notices"
	"github.com/oncegate/oncegate/proxy/report/roster"
	"github.com/oncegate/oncegate/proxy/stats"
	"github.com/oncegate/oncegate/proxy/step/clock"
	"github.com/oncegate/oncegate/proxy/step/policies"
	"github.com/oncegate/oncegate/proxy/step/topics"
	"github.com/oncegate/oncegate/upstream"
)

// Common holds what all connections share and every step needs.
type Common struct {
	Dialer   *upstream.Dialer
	Cluster  *upstream.Cluster
	Leaders  kafkalog.LeaderClient // Oncegate's own connections, over which it reads and writes logs
	Kafka    *endpoint.Kafka
	GiveUp   time.Duration // see proxy.Config
	Clock    *clock.Clock
	Log      *zap.Logger
	Stats    *stats.Counters
	Policies policies.Table
	Notices  notices.Board
	Departed roster.Departed
	Clients  Clients
	Draining atomic.Bool // the proxy is being shut down

	EndRefusal kafkalog.EndRefusal // for the readers over clients' connections

	// Patience keeps a busy machine from making a batch overdue, in nanoseconds. Only tests set it.
	Patience atomic.Int64
}

// Clients finds a client by its link. A client stays in it until its disconnect is recorded.
type Clients struct{ byLink sync.Map }

// Add registers c.
func (all *Clients) Add(c *Client) { all.byLink.Store(c.Link, c) }

// Remove undoes Add.
func (all *Clients) Remove(c *Client) { all.byLink.Delete(c.Link) }

// Find returns the client of a link, or nil.
func (all *Clients) Find(l dedup.Link) *Client {
	found, _ := all.byLink.Load(l)
	c, _ := found.(*Client)
	return c
}

// Has reports whether Find finds a client.
func (all *Clients) Has(l dedup.Link) bool { return all.Find(l) != nil }

// Wake wakes the connection of a link, unless it has ended.
func (all *Clients) Wake(l dedup.Link) {
	if c := all.Find(l); c != nil {
		c.Conn.Wake()
	}
}

// Client is what is known of the other end of one connection. The connection keeps it up to date.
type Client struct {
	Common   *Common
	Conn     Conn
	Ctx      context.Context // ends when the connection is torn down
	Link     dedup.Link
	Endpoint *endpoint.Endpoint
	Topics   *topics.Table // of the cluster that the connection leads to
	Host     string        // all loopback addresses are one host
	Addr     net.Addr
	Writers  any    // the connection's *writer.Set, for the client's other connections
	User     string // the user that the client has logged in as, or its certificate's subject

	Produced int // how many Produce requests were decided on; only the goroutine that reads the requests uses it

	SASLPassthrough atomic.Bool // the client has logged in to the broker itself
	Disconnected    atomic.Bool // it has closed its connection
	// MissesRecorded is set after Disconnected, once the responses that the client has missed are recorded. It is
	// changed under Conn's lock.
	MissesRecorded atomic.Bool
	// LeftAt is when it has closed the connection, by Clock.Now. It is set before Disconnected, and stays 0 if Oncegate was first.
	LeftAt atomic.Int64
	// IsPassed is set if it has closed the connection, and a newer one has gone on before its requests were queued.
	IsPassed atomic.Bool
	// NamedUpTo is the position in its bytes up to which its other connections know the partitions of its requests.
	NamedUpTo atomic.Int64
	// GaveUp is set once a late response has come after the client had disconnected; see counts.Abandoned.
	GaveUp   atomic.Bool
	identity atomic.Pointer[identity]
	forStore atomic.Int32 // see BeginStoreWait
}

// identity holds the client id, and what is derived from it.
type identity struct {
	name, digest string
	log          *zap.Logger
}

// SetName sets the client id. It must be called first, and after User has changed.
func (c *Client) SetName(id string) {
	sum := sha256.Sum256([]byte(c.User + "\x00" + id + "\x00" + c.Host))
	log := c.Common.Log.WithLazy(zap.String("client_id", id), zap.Stringer("client", c.Addr), zap.Stringer("broker", c.Endpoint))
	c.identity.Store(&identity{id, string(sum[:16]), log})
}

// Name returns the client id.
func (c *Client) Name() string { return c.identity.Load().name }

// Digest tells clients apart by user, client id and host. It holds no name, since the journal stores it.
func (c *Client) Digest() string { return c.identity.Load().digest }

// Log returns a log that names the client.
func (c *Client) Log() *zap.Logger { return c.identity.Load().log }

// Owner returns the client as the status page names it.
func (c *Client) Owner() roster.Owner { return roster.Owner{Name: c.Name(), Host: c.Host} }

// SameCluster reports whether the upstream addresses still lead to the cluster that the connection's
// producer ids and topics belong to.
func (c *Client) SameCluster() bool { return c.Topics == c.Common.Kafka.Topics() }

// TopicUnknown handles a broker's response that it doesn't know a topic. The topic may have been
// deleted and created again.
func (c *Client) TopicUnknown(resp *wire.ProduceResponsePartition) {
	c.Topics.Missing(resp.Topic)
	c.Common.Cluster.Refresh()
}

// Notice reports once that protection is off or weaker than the user has asked for: in the log and
// on the status page. Further calls are cheap.
func (c *Client) Notice(n notices.Notice) { c.Common.Notices.Say(c.Log(), n) }

// NoticeOnce reports n once for each client. A client without a client id is named by its host.
func (c *Client) NoticeOnce(n notices.Notice) {
	n.Client = c.Name()
	if n.Client == "" {
		n.Detail = c.Host
	}
	c.Notice(n)
}

// NoteUnanswered tells the status page that a write has waited for Kafka in vain, and how long such an attempt takes. So its
// notice stays until a write succeeds. If the partition is not known, topic is "" and partition is 0.
func (c *Client) NoteUnanswered(topic string, partition int32, attempt time.Duration) {
	to := counts.Target{Client: c.Name(), Host: c.Host, Topic: topic, Partition: partition}
	c.Counts().Failures.Fail(to, counts.Failure{Code: wire.NetworkException, Last: time.Now(), Attempt: attempt})
}

// BeginStoreWait records that a write waits for the shared store, until end is called. Kafka is not to blame for that time.
func (c *Client) BeginStoreWait() (end func()) {
	c.forStore.Add(1)
	endCount := c.Counts().ForStore.Begin()
	return func() {
		c.NoteIfLeftForStore()
		c.forStore.Add(-1)
		endCount()
	}
}

// NoteIfLeftForStore tells the status page if the client has gone while a write waits for the shared store. A client that
// times out closes its connection.
func (c *Client) NoteIfLeftForStore() {
	if c.WaitsForStore() && c.Disconnected.Load() {
		c.Counts().LeftForStore.Store(true)
	}
}

// WaitsForStore reports whether a write waits for the shared store. That ends by itself if the store is silent.
func (c *Client) WaitsForStore() bool { return c.forStore.Load() > 0 }

// NoteStopped remembers that a duplicate of the client was stopped.
func (c *Client) NoteStopped(how stats.How, topic []byte, id kafkaid.TopicID, partition int32, offset int64) {
	name := c.Topics.NameOf(c.Topics.Known(topic, id))
	c.Common.Stats.Stopped.Add(stats.Stopped{At: time.Now(), Client: c.Name(), Topic: name, Partition: partition, Offset: offset, How: how})
}

// CountLocalResponse counts a batch that Oncegate has answered itself.
func (c *Client) CountLocalResponse(b *Batch, part *wire.ProducePartition) {
	if code := b.Response.ErrorCode; code != wire.None {
		c.Common.Stats.Refused.Add(1)
		c.Common.Stats.Clients.Failed(c.Name(), code)
		return
	}
	how := stats.LeftOut
	if b.Tracked.Link != 0 {
		how = stats.Answered
	}
	c.CountDuplicate(part.End - part.Start)
	c.NoteStopped(how, part.Topic, part.TopicID, part.Index, b.Response.BaseOffset)
}

// CountDuplicate counts a batch of which nothing is written, since all its records are stored already.
func (c *Client) CountDuplicate(bytes int) {
	c.Common.Stats.Duplicates.Add(1)
	c.Common.Stats.BytesSaved.Add(uint64(bytes))
	c.Common.Stats.Clients.Retried(c.Name())
}

// NoteLogStart records a log start offset that a broker has just returned. It ignores UnknownOffset.
func (c *Client) NoteLogStart(at topics.Partition, start int64) {
	if start >= 0 {
		c.Topics.WithLog(at, func(l *topics.Log) { l.Start, l.StartAt = start, c.Common.Clock.Seconds() })
	}
}

// LeaderLog returns the log of a partition to which the client has just written, over Oncegate's own
// connections. Any goroutine may call it.
func (c *Client) LeaderLog(topic string, index int32) kafkalog.Log {
	return c.Common.Leaders.Log(c.Common.Cluster, topic, index).WithExpectedLeader(c.Endpoint.Node)
}
