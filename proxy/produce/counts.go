package produce

import (
	"time"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/internal/report/retries"
	"github.com/oncegate/oncegate/proxy/report/roster"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// Messages that were sent twice are counted when their batch gets a success, so an attempt that fails
// counts nothing. Package idfilter counts the repeats that it skips.

// countLocal counts the messages of batch i, which Oncegate answers itself.
func (s *Pipeline) countLocal(p *step.Request, i int) {
	b, part := &p.Batches[i], &s.view.Partitions[i]
	s.noteOutcome(p, i, part.Topic, part.TopicID, b.Response.ErrorCode, true)
	if b.Response.ErrorCode != wire.None {
		return
	}
	s.countLeftOut(b)
	if b.Tracked.Link == 0 {
		s.showOnStatusPage(topics.Partition{Topic: s.client.Topics.Known(part.Topic, part.TopicID), Index: part.Index}, b.LeftOut < b.Messages)
	}
	if b.Tracked.Link != 0 {
		s.client.Counts().Idempotent.Add(uint64(b.Messages))
	}
	if !p.Acks0 {
		s.client.CountOffset(&b.Response, part)
	}
}

// countSettled counts the messages of batch i, for which the broker has answered. The client gets code and offset.
func (s *Pipeline) countSettled(p *step.Request, i int, sent step.Sent, resp *wire.ProduceResponsePartition, code int16, offset int64) {
	b := &p.Batches[i]
	s.noteOutcome(p, i, resp.Topic, resp.TopicID, code, code != resp.ErrorCode) // a code that differs is Oncegate's own
	// The client has not asked for all replicas, so without Oncegate it would not have got these errors.
	if p.AcksRaised && (resp.ErrorCode == wire.NotEnoughReplicas || resp.ErrorCode == wire.NotEnoughReplicasAfterAppend) {
		s.client.CountException(counts.TooFewReplicas, resp.Topic, resp.TopicID, b.Messages)
	}
	if code != wire.None || b.Disposition == step.Untracked {
		return
	}
	if offset < 0 {
		s.client.CountException(counts.UnknownOffset, resp.Topic, resp.TopicID, b.Messages)
	}
	if !sent.Once { // it was sent before, and its producer's own sequence numbers keep Kafka from storing it twice
		s.client.Counts().Idempotent.Add(uint64(max(0, b.Messages)))
	}
}

// showOnStatusPage puts the client on the status page for a batch that has stored nothing. No sequence counter
// would show it.
func (s *Pipeline) showOnStatusPage(at topics.Partition, hasIDs bool) {
	line := roster.Line{Owner: s.client.Owner(), Topic: at.Topic, Partition: at.Index, How: roster.ByStamp}
	if hasIDs {
		line.How = roster.ByID
	}
	s.cfg.Departed.Note(line, roster.Entry{Used: s.cfg.Clock.At(s.cfg.Clock.Seconds())})
}

// countLeftOut counts the retries that were answered from receipts.
func (s *Pipeline) countLeftOut(b *step.Batch) {
	if b.LeftOut > 0 {
		s.client.CountStopped(&s.client.Counts().Retried, uint64(b.LeftOut-b.Unsure))
		s.client.Counts().Unsure.Add(uint64(b.Unsure))
	}
}

// countAbandoned is called for a response that comes after its client has gone. If the client has given up on a hanging
// broker, it counts the request's forwarded messages, unless none is stored. The first such request does not count.
func (s *Pipeline) countAbandoned(p *step.Request, isStored bool) {
	if !s.client.GaveUp.Load() {
		waited := time.Duration(s.cfg.Clock.Now() - p.Since)
		s.client.GaveUp.Store(waited >= retries.LateAfter)
		return
	}
	if !isStored {
		return
	}
	var messages uint64
	for i := range p.Batches {
		if b := &p.Batches[i]; b.Disposition != step.Local {
			messages += uint64(max(0, b.Messages))
		}
	}
	s.client.Counts().Abandoned.Add(s.client.Digest(), messages, time.Now())
}
