// Package writer makes Oncegate the idempotent producer that its client is not. It is the only way into a partition for
// a batch that gets one of Oncegate's producer ids: one that has none, or has a rule.
//
// Each connection has a Set, with one Writer for each partition. A client's batch is a Part. It takes this way:
//
//  1. Add queues it (this file).
//  2. When the core allows, it is joined with others that wait, stamped, and sent (send.go). Usually that happens at
//     once, in the client's own request, over the client's upstream connection. A batch with a mark waits until the
//     broker reads that connection (link_queue.go).
//  3. The core judges the response, and the Owner gets the result (respond.go).
//
// Under a rule, the parts that wait go to the Owner's filter instead of step 2, as a Job (job.go). The filter says which
// records go into which slot, the place that a stamp names (slots.go), and the writer sends them. Only one such batch
// is in flight.
//
// After a leader change or a broken connection, the writer finds the leader (route.go), connects to it (link.go), and
// sends the same stamps again. If the leader no longer remembers a batch, the log is searched (search.go). The
// client sees only a delay, also after an error about the stamp, unless the partition stays without a leader
// (leaderless.go). A final error fails only the parts that are to blame. Any other error goes to all parts
// together. The core has the rules. A client's own login can't open a
// connection, so that client gets the errors of leaders and connections, too.
//
// A Job's batch is sent again in the same way. Any other response goes back to the filter, since another Oncegate may have
// filled the slot. Package resolve finds out what the slot holds, from the log if need be. The filter then marks its ids as
// stored, frees them, or leaves them pending for the client's retry.
//
// Each connection has its own writers, so that quotas and throttle times stay the client's. A writer does nothing that its
// client would not: each batch keeps its own acks, requests stay small (request.go), and metadata is asked for under the
// client's id (lookups.go). proxy/test/hosted has the services that need this.
//
// The connection's lock guards a Set and all that belongs to it.
package writer

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/versions"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/topics"
	"github.com/oncegate/oncegate/proxy/writer/core"
	"github.com/oncegate/oncegate/proxy/writer/followers"
)

// Config is what the writers of all connections share.
type Config struct {
	*step.Common
	ConnGeneration *atomic.Uint64 // changes when a broker closes one of Oncegate's own connections

	// pool has the free producer ids for plain batches, and slotPool those for slots. They never mix; see slots.go.
	pool, slotPool pool
	lookups        lookups
	followers      followers.Table
	// markLostAt is when a connection has last ended with a batch in flight that has a mark.
	markLostAt atomic.Int64
}

// Conn is the client's connection.
type Conn interface {
	sync.Locker
	// Post queues a request for the client's own broker. The response must be passed to HomeAnswered, or the end of
	// the connection to HomeLost. chunk holds the request, unless it is nil. The lock is held.
	Post(request []byte, chunk *frame.Chunk, correlationID int32)
	// HasUpstream reports whether Post may be called. The lock is held.
	HasUpstream() bool
	// Upstream returns the connection to the client's own broker, or nil. The lock is held.
	Upstream() net.Conn
	// HasNoTimeFor reports whether a shutdown would come before a response that takes so long. The lock is held.
	HasNoTimeFor(time.Duration) bool
	// FlushSoon writes what was posted, and does not wait.
	FlushSoon()
	// FlushResponses writes the responses that the Owner has completed.
	FlushResponses()
	// GiveUp ends the client's connection without further responses.
	GiveUp()

	// Queued returns the i-th oldest request whose response is not written yet, or nil. The lock is held.
	Queued(i int) *step.Request
	Cutoff() step.Cutoff
	HasPassed(step.Cutoff) bool
	// ReadingEnded is closed once the connection queues no more requests.
	ReadingEnded() <-chan struct{}
	Wake()
	Wait(changed <-chan struct{}, giveUp <-chan time.Time) error
}

// Owner learns what becomes of a client's parts.
type Owner interface {
	// Stamped is called before a part is sent with a new stamp. The lock is held.
	Stamped(*Part)
	// Unstamped is called if nothing is stored under a part's stamp. The part gets another. The lock is held.
	Unstamped(*Part)
	// Done is called once for each part, in order, and for one part at a time. The lock is not held.
	Done(*Part)
	// Completed is called for a stored part that is not fresh, before its own Done. The lock is not held.
	Completed(*Part)
	// Filter decides on the parts of some jobs that have the same leader, and ends the jobs. It has a goroutine of its own.
	Filter([]*Job)
}

// Part is one batch as the client has sent it; the writer may join it with others. It is valid until Done returns.
type Part struct {
	Batch []byte
	Chunk *frame.Chunk // holds Batch, unless it is nil; the writer retains it

	// Request and Index name the batch, if it is fresh.
	Request *step.Request
	Index   int
	IsCopy  bool // Batch does not lie in the request's frame
	// Done replaces the Owner for a part that is not fresh.
	Done func(*Part)

	Acks          int16
	TimeoutMillis int32
	// AcksRaised is set if the client has asked for less than Acks.
	AcksRaised bool
	MayLower   bool // see core.Part

	// NeedsMark is set if a fresh part must go without a producer id.
	NeedsMark bool
	// FirstTimestamp dates the first attempt of a refill or an inherited part. Its records may have got newer timestamps since,
	// or come from a clock that is ahead.
	FirstTimestamp int64

	Origin     core.Origin
	Stamp      core.Stamp
	Before     int32 // how many records of its joined batch come before it
	IsAlone    bool  // it is not joined, and was the oldest unanswered part when it was stamped
	IsReserved bool  // it has its stamp only for the order, and was never sent
	Near       int64 // its offset is not below this one; −1 if that is not known
	// Attempt is a copy of the filter's batch if that has only this part, has receipts, and may still arrive.
	Attempt   []byte
	IsClaimed func(context.Context) bool // for Attempt; see receipts.Location

	To Target // Add sets it
	Result

	writer    *Writer
	header    wire.BatchHeader
	inFrame   bool // Batch is still a part of the request's frame
	waits     bool // it counts in Set.waitingBytes
	isKeyless bool // its records were read, and none has a record key
}

// Header returns the header with which the part has come.
func (p *Part) Header() *wire.BatchHeader { return &p.header }

// HasPreciseTimes reports whether stamp.IsPreciseTime was true for a part of its writer. The lock is held.
func (p *Part) HasPreciseTimes() bool { return p.writer.hasPreciseTimes }

// Codec returns the part's codec, or 0 if it is not compressed.
func (p *Part) Codec() int16 { return p.header.Attributes & codecBits }

// Result is the outcome of a part.
type Result struct {
	Outcome core.Outcome
	// Response is the broker's, narrowed to the part. The details of an error may have the brokers' own addresses.
	Response   wire.PartitionResponse
	Resent     bool  // its batch was sent more than once
	Lost       bool  // a response to it was lost
	AllFailed  bool  // all parts have failed with this error
	Lasts      bool  // smaller batches of the filter would get the same error
	IsOwnError bool  // the error is the filter's, and not a broker's
	Newest     int64 // the newest timestamp in its batch

	// These are for a stored part.
	Skipped   int32 // how many of its records the filter has skipped
	WrittenAt int64 // the offset of the first of the others, or −1
	Lowered   bool  // only its leader may have it
	// StampRefusal is the error that it has got with a stamp, if it is stored without one.
	StampRefusal int16
}

// Target is a partition, and how the client writes to it.
type Target struct {
	topics.Partition
	Name    string          // "" if the topic is unknown
	TopicID kafkaid.TopicID // zero if it is unknown
	Version int16           // of the client's Produce requests
}

// Writer writes one client's batches to one partition.
type Writer struct {
	Target
	// HasTopicID says whether Open was given one. Only the goroutine that reads the requests uses it.
	HasTopicID bool

	core core.Writer[*Part, wire.PartitionResponse]
	route

	// producer is the owner of the core's current epoch, or nil before the first. It may be older than Set.producer.
	producer *producer
	// slotProducers has the newest first, and at most keptSlotProducers.
	slotProducers []*producer
	// job is nil unless the filter has parts.
	job *Job
	// handles is topics.Table.Version when the topic's handle was looked up; see producer.shared.
	handles uint64

	// added and answered count the parts so far. A part counts as answered only once Done has returned. So whoever waits for
	// a count also sees the receipts of those parts.
	added, answered uint64
	// acks0Parts counts the parts in the core whose client uses acks=0. No error can make that client send them again. So
	// while there are any, the writer goes on even without its client.
	acks0Parts int
	// lastRequest is the number of the newest request with a part whose client waits for the response.
	lastRequest int
	// lastOffset is that of the last stored part, or −1. A search for a later part begins there.
	lastOffset int64
	busyAt     int  // its index in Set.busy, or −1
	isReady    bool // it is in Set.ready
	isGathered bool // it is in Set.gathered
	// isSearching is set while a goroutine reads the log. There is at most one.
	isSearching bool
	searchedAt  int64 // when the last search began
	// brokenSearches counts the searches since the last result that have failed without a change of the leader.
	brokenSearches  int
	hasRule         bool // it has had a job
	hasPreciseTimes bool // see stamp.IsPreciseTime
	// queuedBehind has the client's older connections that must finish first. Nothing is sent until it is empty.
	queuedBehind []*Set
	lag          lag

	failure  *failure // nil once the client knows of it
	isSealed bool     // the failure lasts; see Job.Seal

	stored  int    // for the status page: how many parts are stored
	skipped int    // those of them whose messages were all skipped
	used    uint32 // and when the last one came
}

// Set holds the writers of one connection.
type Set struct {
	cfg    *Config
	client *step.Client
	conn   Conn
	owner  Owner // nil if there is no client

	// writers is changed only by the goroutine that reads the requests, which may read it without the lock.
	writers    map[topics.Partition]*Writer
	last       *Writer // the result of the last Find
	swept      int     // how many writers the last sweep has left
	used       atomic.Bool
	hasAcks0   atomic.Bool // a part with acks=0 was added
	hasGivenUp atomic.Bool // see HasGivenUp

	// busy has exactly the writers whose core has parts, in no order.
	busy []*Writer
	// ready has the writers that may be able to send. Whatever can unblock a writer must call setReady, since Send looks at
	// no others.
	ready []*Writer
	home  *link   // the client's upstream connection; nil once it has broken
	links []*link // the set's own connections
	// offeredBy has what the brokers of those links have last offered, by node id.
	offeredBy map[int32]versions.Offered

	producer *producer // for new epochs; nil if a new one is needed
	// leasing is set while a producer id is on its way. All writers share that one request.
	leasing      bool
	slotProducer *producer  // the newest for slots
	slotLease    *slotLease // nil unless another one is on its way

	isGathering bool      // see Gather
	gathered    []*Writer // those that wait for its end
	linger      core.SharedLinger
	idleFilter  chan<- []*Job // nil unless a goroutine waits for the next round; see filter

	// waitingBytes is the size of the parts that are in no batch and no job. It limits what is read from the client.
	waitingBytes int
	stalledJobs  atomic.Int32 // see Job.Stall
	wanted       step.Cutoff  // another connection's writer waits for the requests up to here
	awaited      step.Cutoff  // another connection's reader does
	isWatched    bool         // the goroutine that reads the requests waits for a change
	awaitsEnd    bool         // somebody waits until the writers are done
	isFar        bool         // Kafka is far away
	readsAhead   bool         // it takes a longer backlog with acks=0; see hasRoom
	addedAt      int64        // when the newest request with a part came
	posted       bool         // FlushSoon has to be called
	mustGiveUp   bool         // GiveUp has to be called

	// done has the parts whose owners are still to be told. That happens without the lock; see finish.
	done []*Part
	// nextDone is the memory for the next value of done.
	nextDone []*Part
	// delivering is set while a goroutine calls owners. There is only one, so that they learn of the parts in order.
	delivering bool

	// timer serves all writers. It is set for the earliest time that one has asked for.
	timer   *time.Timer
	timerAt int64 // when it fires; 0 if it is not set
	// locating is nil unless locate runs. A value in it ends that goroutine's pause.
	locating chan struct{}

	gone        bool // the client has closed its connection
	isAbandoned bool // nothing more is sent, since the connection is about to end
	leftDoubts  bool // parts have failed that may be stored
	closed      bool
	ctx         context.Context // ends at Close
	cancel      context.CancelFunc
	// running counts the goroutines for which Close waits. None starts once closed is set.
	running sync.WaitGroup
}

// Init prepares s for a client. The caller must call Close.
func (s *Set) Init(cfg *Config, client *step.Client, conn Conn, owner Owner) {
	s.cfg, s.client, s.conn, s.owner = cfg, client, conn, owner
}

// start prepares s for its first writer. Most connections never have one. The lock is held.
func (s *Set) start() {
	s.writers = make(map[topics.Partition]*Writer)
	s.ctx, s.cancel = context.WithCancel(s.client.Ctx)
	if s.conn.HasUpstream() {
		s.home = &link{set: s, node: s.client.Endpoint.Node, isHome: true, isOpen: true}
	}
	s.used.Store(true)
}

// Expect is called when a request has come that will need a writer. From then on, the session outlives its upstream
// connection. Only the goroutine that reads the requests may call it.
func (s *Set) Expect() {
	s.conn.Lock()
	defer s.conn.Unlock()
	if s.writers == nil {
		s.start()
	}
}

// IsUsed reports whether the set has ever had a writer, or expects one. Any goroutine may call it.
func (s *Set) IsUsed() bool { return s.used.Load() }

// Find returns the writer of a partition, or nil. Only the goroutine that reads the requests may call it.
func (s *Set) Find(at topics.Partition) *Writer {
	if s.last == nil || s.last.Partition != at {
		s.last = s.writers[at]
	}
	return s.last
}

// Open returns the writer for a target, and creates it if there is none. handles is the value of topics.Table.Version
// when the topic's handle was looked up. Only the goroutine that reads the requests may call it.
func (s *Set) Open(to Target, handles uint64) *Writer {
	s.conn.Lock()
	defer s.conn.Unlock()
	if w := s.Find(to.Partition); w != nil {
		w.Name, w.TopicID, w.Version, w.HasTopicID = to.Name, to.TopicID, to.Version, to.TopicID != kafkaid.NoTopicID
		return w
	}
	if s.writers == nil {
		s.start()
	}
	w := newWriter(s.cfg, to)
	w.handles, w.HasTopicID = handles, to.TopicID != kafkaid.NoTopicID
	s.producer.handOn(w)
	s.writers[to.Partition] = w
	return w
}

func newWriter(cfg *Config, to Target) *Writer {
	w := &Writer{Target: to, lastOffset: -1, busyAt: -1, leader: -1, leaderEpoch: -1}
	w.core.Serial, w.core.Patience = cfg.Dialer.Emulates(), cfg.Patience.Load()
	return w
}

// parts holds unused parts.
var parts = sync.Pool{New: func() any { return new(Part) }}

// Add queues a copy of p. The lock is held. Afterwards the caller must call Send, and then Deliver.
func (s *Set) Add(w *Writer, p *Part) {
	part := parts.Get().(*Part)
	*part = *p
	part.writer, part.inFrame, part.waits = w, p.Request != nil && !p.IsCopy, true
	part.To = w.Target
	part.header, _ = wire.PeekBatch(p.Batch)
	w.hasPreciseTimes = w.hasPreciseTimes || stamp.IsPreciseTime(part.header.BaseTimestamp)
	if p.Chunk != nil {
		p.Chunk.Retain()
	}
	s.waitingBytes += len(p.Batch)
	w.added++
	w.used = s.cfg.Clock.Seconds()
	if p.usesAcks0() {
		w.acks0Parts++
		s.hasAcks0.Store(true)
	} else if p.Request != nil {
		w.lastRequest = p.Request.Number
		s.addedAt = max(s.addedAt, p.Request.Since)
	}
	if w.busyAt < 0 {
		w.busyAt, s.busy = len(s.busy), append(s.busy, w)
	}
	if w.job != nil {
		s.linger.Queued()
	}
	w.core.Add(s.describe(part))
	s.allowRetries(w)
	failure := s.failureOf(w)
	isExempt := failure != nil && failure.LacksReplicas() && p.usesAcks0()   // it needs no replicas
	if failure != nil && !isExempt && (s.closed || w.core.InFlight() == 0) { // otherwise it fails with the last response
		s.failAs(w, *failure, w.failure != nil && w.failure.isOwn)
		return
	}
	s.setReady(w)
}

// usesAcks0 reports whether the part's client uses acks=0.
func (p *Part) usesAcks0() bool { return p.Request != nil && p.Request.Acks0 }

// IsRedpanda goes by the cluster id, which every Redpanda begins with its name.
func (s *Set) IsRedpanda() bool { return strings.HasPrefix(s.client.Topics.ClusterID(), "redpanda.") }

// allowRetries tells the core whether it may send again. A client that has gone may have written newer values
// elsewhere. But one with acks=0 expects that all it has sent is stored. A client's own login reaches no other broker.
func (s *Set) allowRetries(w *Writer) {
	isOwnLogin := s.client.SASLPassthrough.Load()
	w.core.Retries = !isOwnLogin && w.Name != "" && (!s.gone || w.acks0Parts > 0)
	// A client with its own login gets each of a former leader's errors. If all those batches were in doubt, it would
	// wait longer than with Kafka alone, and without READ get more duplicates.
	// Kafka's error has an offset if it has appended the batch. Redpanda's never has one, so there all are in doubt.
	w.core.TrustsOffsets = isOwnLogin && !s.IsRedpanda()
}

const (
	// Brokers forget a producer after a day, counted from the timestamps of its last batch.
	trustedAge = 12 * time.Hour
	// They may forget it sooner, if its records are deleted.
	trustedIdleness = 10 * time.Minute

	codecBits = 7 // of a batch's attributes
	// maxCompressedParts limits the time for joining, during which the connection is locked.
	maxCompressedParts = 256
)

// describe returns what the core needs to know of a part.
func (s *Set) describe(p *Part) core.Part[*Part] {
	h := &p.header
	since := s.cfg.Clock.Now()
	if p.Request != nil {
		since = p.Request.Since
	}
	left := time.UnixMilli(h.MaxTimestamp).Add(trustedAge).Sub(s.cfg.Clock.After(since, 0))
	c := core.Part[*Part]{
		Part: p, Origin: p.Origin, Records: h.RecordCount, Bytes: len(p.Batch), Codec: p.Codec(),
		Remembered: since + int64(max(0, min(left, trustedIdleness))), Stamp: p.Stamp, Before: p.Before,
		Acks: p.Acks, Acks0: p.usesAcks0(), MayLower: p.MayLower, NeedsMark: p.NeedsMark,
	}
	switch {
	// Attributes other than the codec hold for a whole batch, so they would spread to the other parts.
	case h.Attributes&^codecBits != 0:
		c.MaxParts = 1
	case c.Codec != 0:
		c.MaxParts = maxCompressedParts
	}
	return c
}

func (s *Set) setReady(w *Writer) {
	if !w.isReady {
		w.isReady, s.ready = true, append(s.ready, w)
	}
}

// change calls f under the lock, and then does all that follows from it. It is for goroutines other than those of the
// client's connection.
func (s *Set) change(f func()) {
	s.conn.Lock()
	f()
	s.Send()
	if s.finish() {
		s.conn.FlushResponses()
	}
}

// background runs f in a goroutine for which Close waits. The lock is held.
func (s *Set) background(f func()) {
	if !s.closed {
		s.running.Go(f)
	}
}

// Close fails all parts, closes the set's own connections, and hands its producer id on. The client's upstream
// connection must have ended.
func (s *Set) Close() {
	if !s.IsUsed() {
		return
	}
	s.conn.Lock()
	s.closed = true
	s.endIdleFilter()
	s.cancel()
	if s.timer != nil {
		s.timer.Stop()
	}
	for _, w := range slices.Clone(s.busy) {
		s.fail(w, lost)
	}
	if s.home != nil {
		s.home.end()
	}
	s.finish()
	s.running.Wait()
	s.releaseProducer()
}
