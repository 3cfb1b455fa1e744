// Package tracking is the step for batches that have their client's own sequence numbers. It answers the retry
// of a stored batch, and holds back a batch that would leave a gap. The core that decides is dedup.
package tracking

import (
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/report/notices"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/ask"
	"github.com/oncegate/oncegate/proxy/step/topics"
	"github.com/oncegate/oncegate/proxy/track/windows"
)

// Config holds what the steps of all connections share.
type Config struct {
	*step.Common
	Windows *windows.Table

	undecided undecided

	// These make sure that each warning is logged only once for a producer id.
	loggedReuse      notices.Once
	loggedUnreadable notices.Once
}

// Step handles the batches of one connection.
type Step struct {
	cfg    *Config
	client *step.Client
	conn   step.Conn
	view   *step.View // the request that is being decided on
	sent   *step.View // the request that is being settled; it is read when needed
	ask    *ask.Broker

	replaceValues func(i int)
	producerID    atomic.Int64 // the client's latest producer id plus 1, so that 0 means none
}

// Init prepares s for a client. replaceValues is called for each batch that may replace older values of
// its record keys.
func (s *Step) Init(cfg *Config, client *step.Client, view, sent *step.View, broker *ask.Broker, replaceValues func(i int)) {
	s.cfg, s.client, s.conn, s.view, s.sent, s.ask = cfg, client, client.Conn, view, sent, broker
	s.replaceValues = replaceValues
}

// ProducerID returns the client's latest producer id, or −1 if it has sent none. Any goroutine may call it.
func (s *Step) ProducerID() int64 { return s.producerID.Load() - 1 }

// Lost records that a batch gets no response, or will not be forwarded.
func (s *Step) Lost(b *step.Batch) { s.cfg.Windows.Lost(&b.Tracked) }

// hasSequence reports whether the broker can recognise a retry of the batch by its sequence numbers.
func hasSequence(part *wire.ProducePartition) bool {
	return part.Problem == wire.BatchOK && part.Batch.ProducerID >= 0 && part.Batch.BaseSequence >= 0 && !part.Batch.Control()
}

// Decide gets a verdict on every batch that has sequence numbers. A batch may have to wait for its producer's
// first batch in that partition. Then the whole request waits.
func (s *Step) Decide(p *step.Request) error {
	generation := s.client.Endpoint.Generation()
	var topic topics.Cursor
	producerID := int64(-1)
	for i := range s.view.Partitions {
		part, b := &s.view.Partitions[i], &p.Batches[i]
		if b.Disposition != step.Untracked || !hasSequence(part) {
			continue
		}
		s.replaceValues(i)
		if part.Batch.Transactional() {
			b.Disposition = step.Transactional // the broker handles transactions
			continue
		}
		b.Tracked.Batch = dedup.Batch{
			Key:   dedup.Key{Topic: topic.Of(s.client.Topics, part), Partition: part.Index, ProducerID: part.Batch.ProducerID},
			Epoch: part.Batch.ProducerEpoch, First: part.Batch.BaseSequence, Last: part.Batch.LastSequence(), CRC: part.Batch.CRC,
			Link: s.client.Link, Leader: generation,
		}
		producerID = part.Batch.ProducerID
	}
	if producerID < 0 {
		return nil
	}
	if s.producerID.Load() != producerID+1 {
		s.producerID.Store(producerID + 1)
	}
	// The wait has no time limit, since an error for a waiting batch would leave a gap. If the broker stays
	// silent, the session ends.
	for {
		done := s.submitAll(p)
		if done {
			return nil
		}
		p.Waited = true
		s.cfg.Stats.Waits.Add(1)
		if err := s.conn.Wait(nil, nil); err != nil {
			return err
		}
	}
}

// isUndecided reports whether the batch has sequence numbers, but no verdict yet.
func isUndecided(b *step.Batch) bool { return b.Disposition == step.Untracked && b.Tracked.Link != 0 }

// submitAll gets a verdict on the undecided batches. It returns false if some of them have to wait.
func (s *Step) submitAll(p *step.Request) bool {
	done := true
	var unknown []int
	for i := range p.Batches {
		if !isUndecided(&p.Batches[i]) {
			continue
		}
		switch s.submit(p, i) {
		case dedup.Wait:
			done = false
		case dedup.Ask:
			unknown = append(unknown, i)
		}
	}
	if len(unknown) > 0 {
		s.checkProducersKnown(p, unknown)
		for _, i := range unknown {
			b := &p.Batches[i]
			if b.Disposition != step.Local || b.Tracked.Known == dedup.Yes { // otherwise the batch keeps its error
				b.Disposition, b.HasLocalResponse = step.Untracked, false
				kind := s.submit(p, i)
				if kind == dedup.Wait {
					done = false
				}
			}
			if b.Disposition == step.Local && b.Response.ErrorCode != wire.None && b.NotLeader {
				b.ReplaceResponse(wire.NotLeaderOrFollower)
			}
		}
	}
	return done
}

// submit gets the core's verdict on batch i, and applies it.
func (s *Step) submit(p *step.Request, i int) dedup.Kind {
	part, b := &s.view.Partitions[i], &p.Batches[i]
	v := s.cfg.Windows.Submit(&b.Tracked, s.cfg.Clock.Seconds())
	b.Retry = v.Retry
	if v.Reused {
		s.noteReuse(part, &b.Tracked.Batch)
	}
	switch v.Kind {
	case dedup.Forward:
		b.Disposition = step.Tracked
	case dedup.Hold:
		b.RespondLocally(step.Failure(v.Code))
		if v.MayBeStale {
			return dedup.Ask
		}
	case dedup.Duplicate:
		// If the topic is not confirmed, only the broker knows whether it still exists, and
		// whether this client may learn what it holds.
		if !s.ask.IsConfirmed(b.Tracked.Key.Topic) || s.client.SASLPassthrough.Load() {
			b.Disposition = step.Tracked
			break
		}
		b.RespondLocally(wire.PartitionResponse{BaseOffset: v.Offset, LogAppendTime: step.UnknownTimestamp, LogStartOffset: step.UnknownOffset})
	}
	return v.Kind
}

// noteReuse counts a batch that has the sequence numbers of a stored one, but another CRC. It logs this once
// for each producer. Some clients use sequence numbers twice when they send concurrently. Brokers then
// acknowledge records that they never stored.
func (s *Step) noteReuse(part *wire.ProducePartition, b *dedup.Batch) {
	s.cfg.Stats.Reused.Add(1)
	if !s.cfg.loggedReuse.For(b.ProducerID) {
		return
	}
	notice.SequenceReused.Log(s.client.Log(),
		zap.String("topic", s.client.Topics.Name(part.Topic, part.TopicID)), zap.Int32("partition", b.Partition),
		zap.Int64("producer_id", b.ProducerID), zap.Int16("producer_epoch", b.Epoch),
		zap.Int32("first_sequence", b.First), zap.Int32("last_sequence", b.Last))
}
