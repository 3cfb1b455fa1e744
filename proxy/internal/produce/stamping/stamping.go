// Package stamping is the step for batches without a producer id. It hands them to the writer, which gives them one of
// Oncegate's producer ids. If a client has missed a response and sends its records again, the step leaves out those that
// are stored already. The core that decides is dedup/stamp.
//
// A request passes LeaveOutRetries (retry.go), and then Take. Settle handles the writer's result (settle.go). If the
// client gets no success, Miss makes receipts for its batches (missed.go). Those in doubt are finished when the client
// comes back (doubts.go), or by the next process (recover.go).
package stamping

import (
	"bytes"
	"errors"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/internal/journal"
	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/internal/retries"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/internal/produce/producerids"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/receipts"
	"github.com/oncegate/oncegate/proxy/internal/topics"
	"github.com/oncegate/oncegate/proxy/internal/writer"
	"github.com/oncegate/oncegate/proxy/internal/writers"
)

// Config holds what the steps of all connections share.
type Config struct {
	*step.Common
	Stamp    bool // if it is not set, no batch is stamped
	Receipts *receipts.Table
	Journal  *journal.Journal // nil for none
	Writers  *writers.Table
	Ends     *peer.Watch
	Doubts   *Doubts
}

// Step handles the batches of one connection.
type Step struct {
	// Rewrite replaces the brokers' addresses in a Produce response.
	Rewrite func(version int16, response []byte) ([]byte, error)

	cfg    *Config
	client *step.Client
	conn   step.Conn
	view   *step.View // the request that is being decided on
	sent   *step.View // the request with ids that is being settled; it is read when needed
	ask    *ask.Broker
	pids   *producerids.Producers
	set    *writer.Set

	lastChain finishedChains
	taken     []*writer.Writer     // for each batch of the request that is being decided on; nil if Take has not taken it
	held      map[stamp.Place]bool // where this connection is listed in Config.Doubts; guarded by its lock

	identity   *writers.Writer // the client that the connection belongs to; nil before its first request
	lastCheck  disconnectCheck // see checkNotOvertaken
	soleWriter soleWriter      // the last partition for which registerWrite has found no other connection
	askedAhead bool            // AskAhead was called for all batches of this request

	logStarts func() ask.Offsets // waits for the log start offsets that AskAhead has asked for last

	handlesVersion uint64 // topics.Table.Version at the time of the last findPlaces

	openedByDisconnect map[*stamp.Copy]bool // see isOpenedByDisconnect; guarded by conn's lock

	deciding *step.Request // the request that has claimed receipts, and is not queued yet; guarded by conn's lock

	// Used by Settle.
	late    retries.Late   // see watchAcknowledged
	budget  retries.Budget // see noticeResent
	sampler retries.Sampler
}

// Init prepares s for a client.
func (s *Step) Init(cfg *Config, client *step.Client, view, sent *step.View, broker *ask.Broker, ids *producerids.Producers, set *writer.Set) {
	s.cfg, s.client, s.conn, s.view, s.sent, s.ask = cfg, client, client.Conn, view, sent, broker
	s.pids, s.set = ids, set
}

// stampable reports whether batch i is undecided, has no producer id, and can get one.
func (s *Step) stampable(p *step.Request, i int) bool {
	part := &s.view.Partitions[i]
	if p.Batches[i].Disposition != step.Untracked || part.Problem != wire.BatchOK {
		return false
	}
	if part.Batch.ProducerID >= 0 || part.Batch.Control() || part.Batch.Transactional() {
		return false
	}
	// Kafka has no topic whose name is not UTF-8, and its response would not repeat the name.
	return utf8.Valid(part.Topic) && !s.client.Topics.RefusesStamps(part)
}

// NeedsStamps reports whether stamping is on, and p has a batch that can get a stamp.
func (s *Step) NeedsStamps(p *step.Request) bool {
	if !s.cfg.Stamp {
		return false
	}
	for i := range s.view.Partitions {
		if s.stampable(p, i) {
			return true
		}
	}
	return false
}

// LeaveOutRetries runs before all other steps. In batches without a producer id, it leaves out the records
// that are retries of stored ones. If it shortens a batch, p.Frame is a new frame afterwards. hasIDs is
// set if a rule will take batches of p.
func (s *Step) LeaveOutRetries(p *step.Request, hasIDs bool) error {
	if s.ask.Unstampable() || !s.NeedsStamps(p) {
		return nil
	}
	refused := s.refuseMoved(p)
	if refused && !s.NeedsStamps(p) {
		return nil
	}
	p.EnsureStamps()
	s.findPlaces(p)
	others, err := s.checkNotOvertaken(p)
	if err != nil {
		return err
	}
	mayHaveRetries := s.mayHaveRetries(p)
	if len(others) == 0 && !mayHaveRetries && s.cfg.Doubts.IsEmpty() {
		return nil
	}
	// Get a producer id before anything is changed. If there is none, the request is forwarded unchanged.
	// Batches with ids use other producer ids, and must not wait for this one.
	if isOpen, err := s.openWriters(p, !hasIDs); !isOpen {
		return err
	}
	for _, o := range others {
		s.set.Hold(s.taken[o.batch], o.set)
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
		if p.Stamps[i].IsStampable() && s.cfg.Receipts.MayHaveRetries(p.Stamps[i].Place) {
			return true
		}
	}
	return false
}

// Take gives the writer each batch that has passed LeaveOutRetries and is still undecided. They reach it in Queued.
func (s *Step) Take(p *step.Request) error {
	if !s.hasUnstamped(p) {
		return nil
	}
	if isOpen, err := s.openWriters(p, true); !isOpen {
		return err
	}
	for i := range p.Batches {
		if s.stampable(p, i) {
			s.noticeRetries(&p.Stamps[i], i)
			p.Batches[i].Disposition = step.Stamped
		}
	}
	if s.client.Disconnected.Load() { // that may have taken a while, so the client's retry may have come meanwhile
		_, err := s.checkNotOvertaken(p)
		return err
	}
	return nil
}

// openWriters sets taken. If it returns false, the batches are left unstamped, or have got an error.
func (s *Step) openWriters(p *step.Request, needsID bool) (isOpen bool, err error) {
	for {
		// A topic may have got another handle while a step was waiting.
		if s.handlesVersion != s.client.Topics.Version() {
			s.findPlaces(p)
		}
		err = s.tryOpenWriters(p, needsID)
		switch {
		case err == ask.ErrUnstampable && !s.hasRetries(p):
			s.leaveUnstamped(p)
			return false, nil
		case err != nil:
			return false, s.failRetriably(p, err)
		case s.handlesVersion == s.client.Topics.Version():
			return true, nil
		}
	}
}

func (s *Step) tryOpenWriters(p *step.Request, needsID bool) error {
	clear(s.taken)
	s.taken = s.taken[:0]
	for i := range p.Batches {
		s.taken = append(s.taken, nil)
		if !s.stampable(p, i) {
			continue
		}
		part := &s.view.Partitions[i]
		at := topics.Partition{Topic: p.Stamps[i].Place.Topic, Index: part.Index}
		w := s.set.Find(at)
		if needsID && s.set.NeedsProducer(w) {
			if err := s.set.EnsureProducer(s.ask.Confirmed(), s.lease); err != nil {
				return err
			}
		}
		if w == nil || w.Version != p.Version || w.Name == "" || w.TopicID == [16]byte{} {
			topic := s.client.Topics.Describe(part.Topic, part.TopicID)
			w = s.set.Open(writer.Target{Partition: at, Name: topic.Name, TopicID: topic.ID, Version: p.Version}, s.handlesVersion)
		}
		s.taken[i] = w
	}
	return nil
}

// lease gets a producer id. It waits for one as long as the client does, since an error would let newer batches
// overtake this one. After GiveUp, it closes the connection, as Kafka would.
func (s *Step) lease() (l writer.Lease, err error) {
	deadline := time.Now().Add(s.cfg.GiveUp)
	var pauses backoff.Pauses
	for {
		l.ID, l.Epoch, l.KnownTopic, err = s.pids.Lease()
		if err == nil || err == ask.ErrUnstampable || s.client.Ctx.Err() != nil || s.client.SASLPassthrough.Load() {
			return l, err
		}
		s.client.Log().Debug("no producer id yet", zap.Error(err))
		if s.client.Disconnected.Load() && s.view.Acks != 0 || !pauses.Wait(s.client.Ctx, deadline) {
			s.client.Log().Warn("no producer id for a client's batch; closed the client's connection", zap.Error(err))
			s.conn.FlushResponses()
			s.conn.Kill()
			return l, err
		}
	}
}

// hasUnstamped reports whether a batch of p waits for its stamp.
func (s *Step) hasUnstamped(p *step.Request) bool {
	for i := range p.Stamps {
		if p.Stamps[i].IsStampable() && p.Batches[i].Disposition == step.Untracked {
			return true
		}
	}
	return false
}

// hasRetries reports whether some records of p were recognised as retries.
func (s *Step) hasRetries(p *step.Request) bool {
	return slices.ContainsFunc(p.Batches, func(b step.Batch) bool { return b.Shortened })
}

// leaveUnstamped leaves the undecided batches of p without a stamp.
func (s *Step) leaveUnstamped(p *step.Request) {
	for i := range p.Stamps {
		if p.Stamps[i].IsStampable() && p.Batches[i].Disposition == step.Untracked {
			p.Stamps[i] = step.Stamp{}
			s.ReplaceValues(i)
		}
	}
}

// refuseMoved gives NOT_LEADER_OR_FOLLOWER to each batch whose partition the broker no longer leads. That is
// only known after a batch with ids has got this error, which later batches must not overtake. It reports whether there
// was such a batch.
func (s *Step) refuseMoved(p *step.Request) (refused bool) {
	for i := range s.view.Partitions {
		part := &s.view.Partitions[i]
		if part.Batch.ProducerID < 0 && s.ask.HasMoved(part) && s.stampable(p, i) {
			p.Batches[i].RespondLocally(step.Failure(wire.NotLeaderOrFollower))
			refused = true
		}
	}
	return refused
}

// failRetriably calls failBatch for each batch of p.
func (s *Step) failRetriably(p *step.Request, cause error) error {
	for i := range p.Stamps {
		if err := s.failBatch(p, i, cause); err != nil {
			return err
		}
	}
	return nil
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
	if p.Stamps[i].IsStampable() && p.Batches[i].Disposition == step.Untracked {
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
	st.ReleaseSlot()
	*st = step.Stamp{}
}

// findPlaces sets the stamp.Place of each batch that can get a stamp. It starts again if a topic loses its
// handle meanwhile, so all handles belong to one version of the table of topics.
func (s *Step) findPlaces(p *step.Request) {
	for again := true; again; {
		s.pids.HandlesAt = s.client.Topics.Version()
		var topic topics.Cursor
		for i := range s.view.Partitions {
			if part := &s.view.Partitions[i]; s.stampable(p, i) {
				p.Stamps[i].Place = stamp.Place{Client: s.client.Digest(), Topic: topic.Of(s.client.Topics, part), Partition: part.Index}
			}
		}
		again = s.pids.HandlesAt != s.client.Topics.Version()
	}
	s.handlesVersion = s.pids.HandlesAt
}

// Undo undoes the decisions on a request that will not be forwarded. It also releases the slots of batches
// with ids. The caller holds the connection's lock.
func (s *Step) Undo(p *step.Request) {
	for i := range p.Stamps {
		s.unstamp(&p.Stamps[i])
	}
	s.deciding = nil
}

// Queueing is called just before p goes upstream. The caller holds the connection's lock.
func (s *Step) Queueing(p *step.Request) error {
	if s.client.MissesRecorded.Load() && !p.Acks0 {
		newest, _ := s.registerWrite(p)
		if !newest { // the client's retry has come since the last check
			return ErrOvertaken
		}
	}
	return nil
}

// write adds the batches that Take has taken to their writers. The caller holds the connection's lock.
func (s *Step) write(p *step.Request) {
	for i := range p.Batches {
		if p.Batches[i].Disposition != step.Stamped {
			continue
		}
		part := writer.Part{
			Batch: s.view.RecordsOf(i), Chunk: p.Chunk, Request: p, Index: i,
			Acks: s.view.Acks, TimeoutMillis: s.view.TimeoutMillis, AcksRaised: p.AcksRaised,
		}
		if p.Sent != nil { // the frame is read when the broker answers the other batches, so it must not change
			part.Batch, part.Chunk, part.IsCopy = bytes.Clone(part.Batch), nil, true
		}
		s.set.Add(s.taken[i], &part)
		if s.client.MissesRecorded.Load() {
			s.holdOpen(s.taken[i])
		}
	}
	s.set.Send()
}
