// Package stamping is the step for batches without a producer id. It gives them one of Oncegate's producer
// ids. If a client has missed a response and sends its records again, the step leaves out those that are
// stored already. The core that decides is dedup/stamp.
//
// A request passes LeaveOutRetries (retry.go), and then Stamp. Settle handles the broker's response
// (settle.go). If the client gets no success, Miss makes receipts for its batches (missed.go).
package stamping

import (
	"errors"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/journal"
	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/internal/retries"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/internal/produce/producerids"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/receipts"
	"github.com/oncegate/oncegate/proxy/internal/topics"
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
}

// Step handles the batches of one connection.
type Step struct {
	cfg    *Config
	client *step.Client
	conn   step.Conn
	view   *step.View // the request that is being decided on
	sent   *step.View // the request that is being settled; it is read when needed
	ask    *ask.Broker
	pids   *producerids.Producers

	writer     *writers.Writer // the client that the connection belongs to; nil before its first request
	lastCheck  disconnectCheck // see checkNotOvertaken
	soleWriter soleWriter      // the last partition for which registerWrite has found no other connection
	askedAhead bool            // AskAhead was called for all batches of this request

	logStarts func() ask.Offsets // waits for the log start offsets that AskAhead has asked for last

	handlesVersion uint64 // topics.Table.Version at the time of the last findPlaces

	openedByDisconnect map[*stamp.Copy]bool // see isOpenedByDisconnect; guarded by conn's lock

	topicsWithIDs map[uint32]bool // by their handles; see noteIDs

	deciding *step.Request // the request that has claimed receipts, and is not queued yet; guarded by conn's lock

	// Used by the goroutine that reads the responses.
	resent  []resentBatch // see checkResentOrder
	late    retries.Late  // see watchAcknowledged
	sampler retries.Sampler
}

// Init prepares s for a client.
func (s *Step) Init(cfg *Config, client *step.Client, view, sent *step.View, broker *ask.Broker, ids *producerids.Producers) {
	s.cfg, s.client, s.conn, s.view, s.sent, s.ask = cfg, client, client.Conn, view, sent, broker
	s.pids = ids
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
	return !s.client.Topics.RefusesStamps(part)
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
// that are retries of stored ones. If it shortens a batch, p.Frame is a new frame afterwards.
func (s *Step) LeaveOutRetries(p *step.Request) error {
	if s.ask.Unstampable() || !s.NeedsStamps(p) {
		return nil
	}
	refused := s.refuseMoved(p)
	if refused && !s.NeedsStamps(p) {
		return nil
	}
	p.EnsureStamps()
	s.findPlaces(p)
	if err := s.checkNotOvertaken(p); err != nil {
		return err
	}
	if !s.mayHaveRetries(p) {
		return nil
	}
	// Get a producer id before anything is changed. If there is none, the request is forwarded unchanged.
	err := s.pids.Ensure()
	switch {
	case err == ask.ErrUnstampable:
		s.leaveUnstamped(p)
		return nil
	case err != nil:
		return s.failRetriably(p, err)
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

// Stamp writes a stamp into each batch that has passed LeaveOutRetries and is still undecided.
func (s *Step) Stamp(p *step.Request) error {
	if !s.hasUnstamped(p) {
		return nil
	}
	// A topic may have got another handle while an earlier step was waiting.
	if s.handlesVersion != s.client.Topics.Version() {
		s.findPlaces(p)
	}
	err := s.pids.Ensure()
	switch {
	case err == ask.ErrUnstampable && !s.hasRetries(p):
		s.leaveUnstamped(p)
		return nil
	case err != nil:
		return s.failRetriably(p, err)
	}
	if s.handlesVersion != s.client.Topics.Version() {
		s.findPlaces(p)
		if err := s.pids.Ensure(); err != nil {
			return s.failRetriably(p, err)
		}
	}
	for i := range s.view.Partitions {
		if !s.stampable(p, i) {
			continue
		}
		err := s.stamp(p, i)
		if err == sarama.ErrNotLeaderForPartition { // that says nothing about the other batches
			err = s.failBatch(p, i, err)
		}
		if err != nil {
			return s.failRetriably(p, err)
		}
	}
	if s.client.Disconnected.Load() { // stamping may have taken a while, so the client's retry may have come meanwhile
		return s.checkNotOvertaken(p)
	}
	return nil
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
	return slices.ContainsFunc(p.Batches, func(b step.Batch) bool { return b.Shortened || b.Retry })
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

// refuseMoved gives NOT_LEADER_OR_FOLLOWER to each batch whose partition the broker no longer leads. It
// reports whether there was such a batch.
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
	disposition := p.Batches[i].Disposition
	if p.Stamps[i].IsStampable() && (disposition == step.Untracked || disposition == step.Stamped) {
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

// stamp reserves a slot for batch i, and writes the stamp into the batch's header.
func (s *Step) stamp(p *step.Request, i int) error {
	part, st := &s.view.Partitions[i], &p.Stamps[i]
	if err := s.pids.ReserveSlot(st, nil); err != nil {
		return err
	}
	s.noticeRetries(st, i)
	s.client.Topics.WithLog(topics.Partition{Topic: st.Place.Topic, Index: part.Index}, func(l *topics.Log) {
		st.Near = topics.RecentOffset(l, s.cfg.Clock.Seconds())
	})
	b := s.view.RecordsOf(i)
	st.WriteStamp(b, part.Batch.RecordCount)
	part.Batch.ProducerID, part.Batch.ProducerEpoch, part.Batch.BaseSequence = st.Slot.ProducerID, st.Slot.Epoch, st.Slot.First
	st.Sent, p.Batches[i].Disposition = true, step.Stamped
	return nil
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
	if s.client.MissesRecorded.Load() {
		newest, _ := s.registerWrite(p)
		if !newest { // the client's retry has come since the last check
			return ErrOvertaken
		}
	}
	s.noteSending(p)
	return nil
}

// noteSending records in the journal that the stamped batches of p are about to go upstream. The caller holds
// the connection's lock.
func (s *Step) noteSending(p *step.Request) {
	if s.cfg.Journal == nil || len(p.Stamps) == 0 {
		return
	}
	// After a kill, the next process may send the batches again only for a client on this machine. Another
	// client may come back through another Oncegate, and write newer values there.
	mayResend := s.client.Host == peer.Loopback && !s.client.SASLPassthrough.Load()
	now := time.Now().UnixMilli()
	var topic receipts.Topic
	topicIndex := -1
	for i := range p.Stamps {
		st, part := &p.Stamps[i], &s.view.Partitions[i]
		if p.Batches[i].Disposition != step.Stamped || st.Refilled() { // the journal has a note for the slot's first batch already
			continue
		}
		if part.TopicIndex != topicIndex {
			topic = s.client.Topics.Describe(part.Topic, part.TopicID)
			topicIndex = part.TopicIndex
		}
		s.cfg.Receipts.Sending(&st.Batch, topic, now, mayResend && !s.topicsWithIDs[st.Place.Topic], s.view.RecordsOf(i), p.Chunk)
	}
}
