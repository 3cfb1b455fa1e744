// Package stamping is the step for batches without a producer id. It gives them one of Oncegate's own,
// and leaves out the records that a client sends again after it has missed their answer. The rules are
// in dedup/stamp.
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

// Config is what the steps of all connections share.
type Config struct {
	*step.Common
	Stamp    bool // if it is not set, no batch is stamped
	Receipts *receipts.Table
	Journal  *journal.Journal // nil for none
	Writers  *writers.Table
	Ends     *peer.Watch
}

// Step is the step of one connection.
type Step struct {
	cfg    *Config
	client *step.Client
	conn   step.Conn
	view   *step.View // the request that is being decided on
	sent   *step.View // the request that is being settled; it is read when needed
	ask    *ask.Broker
	pids   *producerids.Producers

	writer         *writers.Writer // the client that the connection belongs to; nil before its first request
	lastCheck      disconnectCheck // see isNewest
	soleWriter     soleWriter      // the last one that begins has found
	confirmedTopic int             // the topic of this request that was just confirmed for a retry, by its index; −1 for none
	fills          []fill          // of this request, while they have no answer
	askedAhead     bool            // for all of this request

	handlesVersion uint64 // the version of the topics' handles in this request's places

	sampler            retries.Sampler      // see noticeRetries
	openedByDisconnect map[*stamp.Copy]bool // see isOpenedByDisconnect; guarded by conn's lock

	deciding *step.Request // it has claimed copies and is not in the queue yet; guarded by conn's lock
	resent   []resentBatch // see keepsOrder; used by the goroutine that reads the answers
}

// Init prepares s for a client.
func (s *Step) Init(cfg *Config, client *step.Client, view, sent *step.View, broker *ask.Broker, ids *producerids.Producers) {
	s.cfg, s.client, s.conn, s.view, s.sent, s.ask = cfg, client, client.Conn, view, sent, broker
	s.pids = ids
}

// stampable reports whether batch i has no producer id and can get one. It can't if it is
// decided on already.
func (s *Step) stampable(p *step.Request, i int) bool {
	part := &s.view.Partitions[i]
	return p.Batches[i].Disposition == step.Untracked && part.Problem == wire.BatchOK && part.Batch.ProducerID < 0 && !part.Batch.Control() && !part.Batch.Transactional() &&
		!s.client.Topics.RefusesStamps(part)
}

// Wants reports whether a batch of p has no producer id, and is to get one.
func (s *Step) Wants(p *step.Request) bool {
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

// LeaveOutRetries is the first filter of a request. It leaves out the records without a producer id that are a
// retry of stored ones. If there are any, p.Frame is a new frame afterwards.
func (s *Step) LeaveOutRetries(p *step.Request) error {
	if s.ask.Unstampable() || !s.Wants(p) {
		return nil
	}
	if s.refuseMoved(p) && !s.Wants(p) {
		return nil
	}
	p.EnsureStamps()
	s.findPlaces(p)
	if !s.isNewest(p) {
		return ErrOvertaken
	}
	if !s.mayHaveRetries(p) {
		return nil
	}
	// This comes before anything is changed: without a producer id, the request is forwarded as it came.
	switch err := s.pids.Ensure(); {
	case err == ask.ErrUnstampable:
		s.leaveUnstamped(p)
		return nil
	case err != nil:
		return s.failRetriably(p, err)
	}
	all, err := s.decideRetries(p)
	var shorter step.Replacements
	for _, r := range all {
		s.pids.NoteLocalResponse(p, r.index)
		shorter.Add(r.index, r.rest)
	}
	if err != nil {
		return s.failRetriably(p, err)
	}
	return s.view.Replace(p, shorter)
}

// mayHaveRetries reports whether the client has open copies in one of p's places.
func (s *Step) mayHaveRetries(p *step.Request) bool {
	if s.cfg.Receipts.Empty() {
		return false
	}
	for i := range p.Stamps {
		if p.Stamps[i].IsCheckedForRetries() && s.cfg.Receipts.MayHaveRetries(p.Stamps[i].Place) {
			return true
		}
	}
	return false
}

// Stamp gives a producer id and sequence of Oncegate's to the batches that have passed LeaveOutRetries, and that
// are still undecided.
func (s *Step) Stamp(p *step.Request) error {
	if !s.hasUnstamped(p) {
		return nil
	}
	// A topic may have got another handle while a filter had to wait.
	if s.handlesVersion != s.client.Topics.Version() {
		s.findPlaces(p)
	}
	switch err := s.pids.Ensure(); {
	case err == ask.ErrUnstampable && !s.hasClaims(p):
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
		if err := s.stamp(p, i); err != nil {
			return s.failRetriably(p, err)
		}
	}
	if s.client.Gone.Load() && !s.isNewest(p) { // stamping may have taken a while
		return ErrOvertaken
	}
	return nil
}

// hasUnstamped reports whether a batch of p waits for its stamp.
func (s *Step) hasUnstamped(p *step.Request) bool {
	for i := range p.Stamps {
		if p.Stamps[i].IsCheckedForRetries() && p.Batches[i].Disposition == step.Untracked {
			return true
		}
	}
	return false
}

// hasClaims reports whether records of p were taken for retries.
func (s *Step) hasClaims(p *step.Request) bool {
	return slices.ContainsFunc(p.Batches, func(b step.Batch) bool { return b.Shortened || b.Retry })
}

// leaveUnstamped leaves the undecided batches of p without a stamp.
func (s *Step) leaveUnstamped(p *step.Request) {
	for i := range p.Stamps {
		if p.Stamps[i].IsCheckedForRetries() && p.Batches[i].Disposition == step.Untracked {
			p.Stamps[i] = step.Stamp{}
			s.ReplaceValues(i)
		}
	}
}

// refuseMoved answers the batches whose partitions the broker no longer leads, and reports whether there were any.
func (s *Step) refuseMoved(p *step.Request) (refused bool) {
	for i := range s.view.Partitions {
		if part := &s.view.Partitions[i]; part.Batch.ProducerID < 0 && s.ask.HasMoved(part) && s.stampable(p, i) {
			p.Batches[i].RespondLocally(step.Failure(wire.NotLeaderOrFollower))
			refused = true
		}
	}
	return refused
}

// failRetriably answers the batches that can't be stamped now with a retriable error.
func (s *Step) failRetriably(p *step.Request, err error) error {
	if s.client.Ctx.Err() != nil {
		return err
	}
	code := int16(wire.RequestTimedOut)
	if errors.Is(err, sarama.ErrNotLeaderForPartition) {
		code = wire.NotLeaderOrFollower
	}
	s.conn.Lock()
	defer s.conn.Unlock()
	s.client.Log().Debug("can't stamp batches now; the client gets a retriable error", zap.Error(err))
	for i := range p.Stamps {
		if fate := p.Batches[i].Disposition; p.Stamps[i].IsCheckedForRetries() && (fate == step.Untracked || fate == step.Stamped) {
			s.unstamp(&p.Stamps[i])
			p.Batches[i].RespondLocally(step.Failure(code))
		}
	}
	return nil
}

// unstamp undoes what was decided on a batch that is not sent after all; the connection is locked.
func (s *Step) unstamp(st *step.Stamp) {
	if st.Claims != nil || st.Copy != nil {
		s.cfg.Receipts.Undo(st.Claims, st.Copy)
	}
	st.ReleaseSlot()
	*st = step.Stamp{}
}

// findPlaces sets the places of the batches that are to be stamped. The topics' handles are
// all of one version.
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

// stamp gives a batch its place in a lane.
func (s *Step) stamp(p *step.Request, i int) error {
	part, st := &s.view.Partitions[i], &p.Stamps[i]
	if err := s.pids.ReserveSlot(st, false); err != nil {
		return err
	}
	s.noticeRetries(st, i)
	b := s.view.RecordsOf(i)
	st.WriteStamp(b, part.Batch.RecordCount)
	part.Batch.ProducerID, part.Batch.ProducerEpoch, part.Batch.BaseSequence = st.Slot.ProducerID, st.Slot.Epoch, st.Slot.First
	st.Sent, p.Batches[i].Disposition = true, step.Stamped
	return nil
}

// Undo takes back what was decided on a request that is not forwarded after all. It also frees the
// lanes of batches with keys. The connection is locked.
func (s *Step) Undo(p *step.Request) {
	for i := range p.Stamps {
		s.unstamp(&p.Stamps[i])
	}
	s.deciding = nil
}

// Queueing is called just before p goes upstream; the connection is locked.
func (s *Step) Queueing(p *step.Request) error {
	if s.client.Ended.Load() {
		if newest, _ := s.registerWrite(p); !newest { // its retry has come since the last check
			return ErrOvertaken
		}
	}
	s.noteSending(p)
	return nil
}

// noteSending notes in the journal which stamped batches of p are about to go upstream; the connection is locked.
func (s *Step) noteSending(p *step.Request) {
	if s.cfg.Journal == nil || len(p.Stamps) == 0 {
		return
	}
	// A client on another machine may come back through another Oncegate, and write newer values.
	again := s.client.Host == peer.Loopback && !s.client.SASLPassthrough.Load()
	now := time.Now().UnixMilli()
	topic, of := receipts.Topic{}, -1
	for i := range p.Stamps {
		st, part := &p.Stamps[i], &s.view.Partitions[i]
		if p.Batches[i].Disposition != step.Stamped || st.Refilled() { // the older batch in that slot has its note
			continue
		}
		if part.TopicIndex != of {
			topic, of = s.client.Topics.Describe(part.Topic, part.TopicID), part.TopicIndex
		}
		s.cfg.Receipts.Sending(&st.Batch, topic, now, again, s.view.RecordsOf(i), p.Chunk)
	}
}
