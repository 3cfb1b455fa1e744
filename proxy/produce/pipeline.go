// Package produce takes a Produce request and its response through the steps.
//
// For a request (decide.go), idfilter, stamping and tracking each decide on the batches that they handle. Batches that
// Oncegate answers itself are removed from the request. Those without a producer id, and those under a rule, go to the
// writer, whose results come back in written.go. The others go to the client's broker. For its response (settle.go),
// tracking learns the result, and the local responses are merged in. delivery.go tells the steps which responses have
// reached the client.
package produce

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/ids/originals"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/proxy/ids/idfilter"
	"github.com/oncegate/oncegate/proxy/ids/idreport"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/retries/connections"
	"github.com/oncegate/oncegate/proxy/retries/receipts"
	"github.com/oncegate/oncegate/proxy/retries/stamping"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/ask"
	"github.com/oncegate/oncegate/proxy/step/topics"
	"github.com/oncegate/oncegate/proxy/track/tracking"
	"github.com/oncegate/oncegate/proxy/track/windows"
	"github.com/oncegate/oncegate/proxy/writer"
)

// Config is what the pipelines of all connections share. The settings are those of proxy.Config.
type Config struct {
	*step.Common
	Stamp, RaiseAcks, RaiseAcks0 bool
	LowerAcks                    bool
	StampExcept                  match.Topics
	MemoryBudget                 int64
	InDoubtTTL                   time.Duration

	Windows        *windows.Table
	Receipts       *receipts.Table
	IDs            *idtable.Table // nil if no topic has a rule
	Originals      *originals.Finder
	DeadLetters    *deadletter.Writer
	Tracer         idreport.Tracer  // nil for none
	Journal        *journal.Journal // nil for none
	Writers        *connections.Table
	Ends           *peer.Watch
	ConnGeneration *atomic.Uint64 // see writer.Config

	doubts   stamping.Doubts
	left     stamping.Left
	firsts   stamping.Firsts
	writer   writer.Config
	ask      ask.Config
	tracking tracking.Config
	stamping stamping.Config
	idfilter idfilter.Config
}

// InitSteps gives each step its part of c, and returns c. It must be called before the first connection.
func (c *Config) InitSteps() *Config {
	c.ask = ask.Config{Common: c.Common}
	c.tracking = tracking.Config{Common: c.Common, Windows: c.Windows}
	c.stamping = stamping.Config{
		Common: c.Common, Stamp: c.Stamp, Except: c.StampExcept, RaiseAcks0: c.RaiseAcks0, LowerAcks: c.RaiseAcks && c.LowerAcks,
		Receipts: c.Receipts, Journal: c.Journal, Writers: c.Writers, Ends: c.Ends, Doubts: &c.doubts, Left: &c.left, Firsts: &c.firsts,
	}
	c.doubts.MaxBytes, c.doubts.MaxAge = c.MemoryBudget/8, c.InDoubtTTL
	c.writer.Common, c.writer.ConnGeneration = c.Common, c.ConnGeneration
	c.idfilter = idfilter.Config{
		Common: c.Common, IDs: c.IDs, Windows: c.Windows, Originals: c.Originals, DeadLetters: c.DeadLetters, Tracer: c.Tracer,
	}
	c.idfilter.Init()
	return c
}

// Recover finishes the batches that the previous process has left. known has their topics.
func (c *Config) Recover(ctx context.Context, known *topics.Table, recovered receipts.Recovered) {
	stamping.Recover(ctx, &c.stamping, &c.writer, known, recovered)
}

// WatchFollowers must run for as long as clients write.
func (c *Config) WatchFollowers(ctx context.Context) { c.writer.WatchFollowers(ctx) }

// Sweep must be called once a second.
func (c *Config) Sweep(now time.Time) {
	c.doubts.Sweep(now)
	c.left.Sweep(now.Add(-c.GiveUp))
}

// Pipeline takes the Produce requests of one connection through the steps.
type Pipeline struct {
	cfg    *Config
	client *step.Client
	conn   step.Conn

	ask      ask.Broker
	tracking tracking.Step
	stamping stamping.Step
	idfilter idfilter.Step
	writers  writer.Set

	// Used by the goroutine that reads the requests.
	view step.View

	// Used by the goroutine that reads the responses.
	sent     step.View
	response wire.ProduceResponse
	index    partitionIndex
	rewrite  Rewriter

	// Used by Done.
	written step.View

	// Used by NoteResponse and NoteLeft.
	noted step.View

	unprotected atomic.Uint32 // why the last request was forwarded without protection, as a roster.How; 0 if it was protected

	// What the connection has been used for; see NoteRequest. A bystander reads or manages topics.
	isProducer, askedForID, isBystander atomic.Bool
	needsMinusOne                       atomic.Bool // see offsets.go
	// succeededAt is 1 plus the clock's Seconds when a write last succeeded, or 0 if none has.
	succeededAt atomic.Uint32
}

// Rewriter replaces the brokers' addresses in a Produce response.
type Rewriter func(version int16, response []byte) ([]byte, error)

// Init prepares s for a client. The caller must call Close.
func (s *Pipeline) Init(cfg *Config, client *step.Client, conn writer.Conn, rewrite Rewriter) {
	s.cfg, s.client, s.conn, s.rewrite = cfg, client, client.Conn, rewrite
	client.Writers = &s.writers
	s.writers.Init(&cfg.writer, client, conn, owner{s})
	s.ask.Init(&cfg.ask, client, &s.view)
	s.tracking.Init(&cfg.tracking, client, &s.view, &s.sent, &s.ask, s.stamping.ReplaceValues)
	s.stamping.Init(&cfg.stamping, client, &s.view, &s.ask, &s.writers)
	s.idfilter.Init(&cfg.idfilter, client, &s.view, &s.ask, &s.writers, &s.stamping)
	s.stamping.Rewrite = rewrite
}

// AskAhead is called after a connection's first request, if that is ApiVersions; see ask.Broker.AskAhead.
func (s *Pipeline) AskAhead() { s.ask.AskAhead() }

// Register is called before the first request of a client, and again after Unregister.
func (s *Pipeline) Register() { s.stamping.Register() }

// Unregister is called before the client's user or client id changes.
func (s *Pipeline) Unregister() { s.stamping.Unregister() }

// Close is called when the connection is over, and all its requests are settled or lost.
func (s *Pipeline) Close() {
	s.stamping.Close()
	s.writers.Look(s.cfg.Departed.Note)
	s.stamping.Unregister()
	s.noteDeparture()
}

// Writers returns the connection's writers. The caller of Init must close them.
func (s *Pipeline) Writers() *writer.Set { return &s.writers }

// HasStamped reports whether Oncegate has ever stamped a batch of this connection. Only then does it matter which
// responses reach the client. Any goroutine may call it.
func (s *Pipeline) HasStamped() bool { return s.writers.IsUsed() }
