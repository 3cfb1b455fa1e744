// Package stamping is the step for batches without a producer id, and for those under a rule. It hands them to the writer,
// which gives them one of Oncegate's producer ids. If a client has missed a response and sends its records again, the step leaves out those that
// are stored already. The core that decides is dedup/stamp.
//
// A request passes LeaveOutRetries (retry.go), and then Take. Settle handles the writer's result (settle.go). If the
// client gets no success, Miss makes receipts for its batches (missed.go). Those in doubt are finished when the client
// comes back (doubts.go), or by the next process (recover.go).
package stamping

import (
	"bytes"
	"errors"
	"sync/atomic"
	"unicode/utf8"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/retries"
	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/proxy/retries/connections"
	"github.com/oncegate/oncegate/proxy/retries/receipts"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/ask"
	"github.com/oncegate/oncegate/proxy/step/topics"
	"github.com/oncegate/oncegate/proxy/writer"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// Config holds what the steps of all connections share.
type Config struct {
	*step.Common
	Stamp      bool         // if it is not set, only batches under a rule go to the writer
	RaiseAcks0 bool         // if it is not set, the same holds for acks=0
	LowerAcks  bool         // see lowered.go
	Except     match.Topics // these topics get no producer id; see marks.go
	Receipts   *receipts.Table
	Journal    *journal.Journal // nil for none
	Writers    *connections.Table
	Ends       *peer.Watch
	Doubts     *Doubts
	Left       *Left
	Firsts     *Firsts
}

// Step handles the batches of one connection.
type Step struct {
	// Rewrite replaces the brokers' addresses in a Produce response.
	Rewrite func(version int16, response []byte) ([]byte, error)

	cfg    *Config
	client *step.Client
	conn   step.Conn
	view   *step.View // the request that is being decided on
	ask    *ask.Broker
	set    *writer.Set

	lastChain finishedChains
	taken     []*writer.Writer     // for each batch of the request that is being decided on; nil if Take has not taken it
	held      map[stamp.Place]bool // where this connection is listed in Config.Doubts; guarded by its lock

	identity   *connections.Member // the client that the connection belongs to; nil before its first request
	hasWritten bool                // checkNotOvertaken was called
	lastCheck  disconnectCheck     // see checkNotOvertaken
	soleWriter soleWriter          // the last partition for which registerWrite has found no other connection
	backlog    notedBacklog
	askedAhead bool // AskAhead was called for all batches of this request

	logStarts func() ask.Offsets // waits for the log start offsets that AskAhead has asked for last

	handlesVersion uint64 // topics.Table.Version at the time of the last findPlaces

	openedByDisconnect map[*stamp.Copy]bool // see clearOwn; guarded by conn's lock

	hasTimedOut atomic.Bool // see checkLeftEarly

	lateness lateness

	deciding *step.Request // the request that has claimed receipts, and is not queued yet; guarded by conn's lock

	// Used by Settle.
	late    retries.Late   // see watchAcknowledged
	budget  retries.Budget // see noticeResent
	sampler retries.Sampler
}

// Init prepares s for a client.
func (s *Step) Init(cfg *Config, client *step.Client, view *step.View, broker *ask.Broker, set *writer.Set) {
	s.cfg, s.client, s.conn, s.view, s.ask, s.set = cfg, client, client.Conn, view, broker, set
}

// WouldStamp reports whether a batch is expected to get a stamp even without a rule. It does not ask the brokers.
func (s *Step) WouldStamp(part *wire.ProducePartition) bool {
	return s.canStamp(part) && (!s.excepts(part) || s.canSearch(part))
}

// canStamp is WouldStamp without a look at the excepted topics.
func (s *Step) canStamp(part *wire.ProducePartition) bool {
	h := &part.Batch
	if !s.cfg.Stamp || part.Problem != wire.BatchOK || h.ProducerID >= 0 || h.Control() || h.Transactional() {
		return false
	}
	// Kafka has no topic whose name is not UTF-8, and its response would not repeat the name.
	return !s.ask.Unstampable() && utf8.Valid(part.Topic) && !s.client.Topics.RefusesStamps(part)
}

// wants reports whether batch i is undecided, and should go to the writer.
func (s *Step) wants(p *step.Request, i int) bool {
	b := &p.Batches[i]
	isPassed := b.IsExcepted && !b.NeedsMark
	return b.Disposition == step.Untracked && (b.HasRule || !isPassed && (!p.Acks0 || s.cfg.RaiseAcks0) && s.WouldStamp(&s.view.Partitions[i]))
}

// isForWriter reports whether batch i is undecided, and findPlaces has found that it goes to the writer.
func isForWriter(p *step.Request, i int) bool {
	return p.Batches[i].Disposition == step.Untracked && p.Stamps[i].IsForWriter()
}

// NeedsStamps reports whether p has a batch that should go to the writer.
func (s *Step) NeedsStamps(p *step.Request) bool {
	for i := range s.view.Partitions {
		if s.wants(p, i) {
			return true
		}
	}
	return false
}

// LeaveOutRetries runs before the ids are read. In batches without a producer id, it leaves out the records
// that are retries of stored ones. If it shortens a batch, p.Frame is a new frame afterwards.
func (s *Step) LeaveOutRetries(p *step.Request) error {
	if !s.NeedsStamps(p) {
		return nil
	}
	p.EnsureStamps()
	s.findPlaces(p, true)
	others, err := s.checkNotOvertaken(p)
	if err != nil {
		return err
	}
	if !p.Acks0 {
		s.dropLate(p)
		s.noteFirsts(p)
	}
	mayHaveRetries := s.mayHaveRetries(p)
	if len(others) == 0 && !mayHaveRetries && s.cfg.Doubts.IsEmpty() {
		return nil
	}
	// Get a producer id before anything is changed. If there is none, the request is forwarded unchanged.
	if err := s.openWriters(p); err != nil {
		return err
	}
	for _, o := range others {
		switch {
		case !isForWriter(p, o.batch):
		case s.mayMove(p):
			s.set.AwaitReading(o.set)
		default:
			s.set.QueueBehind(s.taken[o.batch], o.set)
		}
	}
	if err := s.finishDoubts(p); err != nil {
		return err
	}
	if p.Acks0 { // its client never retries
		for i := range p.Batches {
			s.replaceValues(i)
		}
		return nil
	}
	shortened, err := s.decideRetries(p)
	if err != nil {
		return err
	}
	return s.view.Replace(p, shortened)
}

// mayHaveRetries reports whether the client has open copies in one of p's partitions.
func (s *Step) mayHaveRetries(p *step.Request) bool {
	if s.cfg.Receipts.Empty() {
		return false
	}
	for i := range p.Stamps {
		if p.Stamps[i].IsForWriter() && s.cfg.Receipts.MayHaveRetries(p.Stamps[i].Place) {
			return true
		}
	}
	return false
}

// Take gives the writer each batch that has passed LeaveOutRetries and is still undecided. They reach it in Queued.
func (s *Step) Take(p *step.Request) error {
	if len(p.Stamps) == 0 {
		return nil
	}
	for hasWaited := true; hasWaited; { // a topic may get another handle meanwhile
		err := s.openWriters(p)
		if err == nil {
			hasWaited, err = s.chooseMarks(p)
		}
		if err != nil {
			return err
		}
	}
	for i := range p.Batches {
		if !isForWriter(p, i) {
			continue
		}
		if b := &p.Batches[i]; !b.HasRule || b.LacksIDs {
			s.noticeRetries(&p.Stamps[i], i)
		}
		p.Batches[i].Disposition = step.Stamped
	}
	if s.isOvertaken(p) { // that may have taken a while
		return ErrOvertaken
	}
	return nil
}

// openWriters sets taken. A batch that gets no writer is left unstamped, or gets an error. It fails only if the
// connection has ended.
func (s *Step) openWriters(p *step.Request) error {
	for {
		// A topic may have got another handle while a step was waiting.
		if s.handlesVersion != s.client.Topics.Version() {
			s.findPlaces(p, false)
		}
		clear(s.taken)
		s.taken = s.taken[:0]
		var failure error // of the request for a producer id
		for i := range p.Batches {
			s.taken = append(s.taken, nil)
			if !isForWriter(p, i) {
				continue
			}
			w := s.set.Find(topics.Partition{Topic: p.Stamps[i].Place.Topic, Index: p.Batches[i].Partition})
			// Slots have other producer ids. Among batches with ids, one without is mostly joined to them.
			b := &p.Batches[i]
			needsID := (!b.HasRule || b.LacksIDs && !s.set.HasSlots()) && s.set.NeedsProducer(w)
			if needsID && failure == nil {
				failure = s.set.EnsureProducer(s.ask.Confirmed(), s.ask.Lease)
			}
			switch {
			case !needsID || failure == nil:
				s.taken[i] = s.open(w, p, i)
			case failure == ask.ErrUnstampable && !b.Shortened:
				s.leaveUnstamped(p, i)
			default:
				if err := s.failBatch(p, i, failure); err != nil {
					return err
				}
			}
		}
		if s.handlesVersion == s.client.Topics.Version() {
			return nil
		}
	}
}

// open returns the writer for batch i. w is the one that its partition has, or nil.
func (s *Step) open(w *writer.Writer, p *step.Request, i int) *writer.Writer {
	if w != nil && w.Version == p.Version && w.Name != "" && w.HasTopicID {
		return w
	}
	part := &s.view.Partitions[i]
	topic := s.client.Topics.Describe(part.Topic, part.TopicID)
	at := topics.Partition{Topic: p.Stamps[i].Place.Topic, Index: part.Index}
	return s.set.Open(writer.Target{Partition: at, Name: topic.Name, TopicID: topic.ID, Version: p.Version}, s.handlesVersion)
}

// leaveUnstamped leaves batch i to the later steps.
func (s *Step) leaveUnstamped(p *step.Request, i int) {
	p.Stamps[i], p.Batches[i].HasRule = step.Stamp{}, false
	s.ReplaceValues(i)
}

// failBatch gives a retriable error to batch i, if it needs a stamp. It returns err only if the connection has ended.
func (s *Step) failBatch(p *step.Request, i int, err error) error {
	if s.client.Ctx.Err() != nil {
		return err
	}
	code := int16(wire.RequestTimedOut)
	if errors.Is(err, sarama.ErrNotLeaderForPartition) {
		code = wire.NotLeaderOrFollower
	}
	s.conn.Lock()
	defer s.conn.Unlock()
	if p.Stamps[i].IsForWriter() && p.Batches[i].Disposition == step.Untracked {
		s.client.Log().Debug("can't stamp a batch now; the client gets a retriable error", zap.Error(err))
		s.unstamp(&p.Stamps[i])
		p.Batches[i].RespondLocally(step.Failure(code))
	}
	return nil
}

// unstamp undoes the decision on a batch that will not be sent. The caller holds the connection's lock.
func (s *Step) unstamp(st *step.Stamp) {
	if st.Claims != nil || st.Copy != nil {
		s.cfg.Receipts.Undo(st.Claims, st.Copy)
	}
	*st = step.Stamp{}
}

// findPlaces sets the stamp.Place of each batch that goes to the writer. It starts again if a topic loses its
// handle meanwhile, so all handles belong to one version of the table of topics. isFirst is set if no batch has a Place yet.
func (s *Step) findPlaces(p *step.Request, isFirst bool) {
	for again := true; again; {
		s.handlesVersion = s.client.Topics.Version()
		var topic topics.Cursor
		for i := range s.view.Partitions {
			if part := &s.view.Partitions[i]; isFirst && s.wants(p, i) || isForWriter(p, i) {
				p.Stamps[i].Place = stamp.Place{Client: s.client.Digest(), Topic: topic.Of(s.client.Topics, part), Partition: part.Index}
			}
		}
		again = s.handlesVersion != s.client.Topics.Version()
	}
}

// Undo undoes the decisions on a request that will not be forwarded. The caller holds the connection's lock.
func (s *Step) Undo(p *step.Request) {
	for i := range p.Stamps {
		s.unstamp(&p.Stamps[i])
	}
	s.deciding = nil
}

// Queueing is called just before p goes upstream. The caller holds the connection's lock.
func (s *Step) Queueing(p *step.Request) error {
	if s.isOvertaken(p) { // that may have happened since the last check
		return ErrOvertaken
	}
	return nil
}

// write adds the batches that Take has taken to their writers. The caller holds the connection's lock.
func (s *Step) write(p *step.Request) {
	for i := range p.Batches {
		if p.Batches[i].Disposition != step.Stamped {
			continue
		}
		if p.Batches[i].HasRule {
			s.set.Gather()
		}
		if p.Acks0 && !s.set.IsWanted() {
			s.identity.Carries(s.client.Link, s.taken[i].Partition)
		}
		part := s.partFor(p, i)
		s.add(s.taken[i], &part)
	}
	s.set.Send()
}

// partFor returns batch i as a part for the writer.
func (s *Step) partFor(p *step.Request, i int) writer.Part {
	part := writer.Part{
		Batch: s.view.RecordsOf(i), Chunk: p.Chunk, Request: p, Index: i,
		Acks: s.view.Acks, TimeoutMillis: s.view.TimeoutMillis, AcksRaised: p.AcksRaised,
	}
	if p.AcksRaised {
		part.Acks, part.TimeoutMillis = -1, max(part.TimeoutMillis, step.RaisedTimeout)
	}
	if p.AcksRaised && s.MayLower(p, i) {
		allowLowering(&part)
	}
	if b := &p.Batches[i]; b.HasRule {
		part.Origin = core.Filtered
	} else {
		part.NeedsMark = b.NeedsMark && !s.cfg.Dialer.Emulates()
	}
	if p.Sent != nil { // the frame is read when the broker answers the other batches, so it must not change
		part.Batch, part.Chunk, part.IsCopy = bytes.Clone(part.Batch), nil, true
	}
	return part
}

// add adds a part to one of the connection's writers. The caller holds the connection's lock.
func (s *Step) add(w *writer.Writer, part *writer.Part) {
	s.set.Add(w, part)
	if s.client.MissesRecorded.Load() {
		s.holdOpen(w)
	}
}
