package produce

import (
	"time"

	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/proxy/step"
)

// maxTopicName is more than the length of any topic's name. Clients may send longer ones.
const maxTopicName = 256

// noteOutcome tells the status page what the client gets for batch i. isLocal says that the code is Oncegate's
// own. While nothing fails, most successes take no lock.
func (s *Pipeline) noteOutcome(p *step.Request, i int, topic []byte, id kafkaid.TopicID, code int16, isLocal bool) {
	failures := &s.client.Counts().Failures
	anyFailing := failures.NoteAnswer()
	isStored := code == wire.None || code == wire.DuplicateSequenceNumber
	if isStored {
		s.noteWriter()
	}
	if isStored && !anyFailing {
		return
	}
	b := &p.Batches[i]
	to := s.targetOf(topic, id, b.Partition)
	if isStored {
		failures.Succeed(to)
		return
	}
	now := time.Now()
	b.HasFailed = true
	failures.Fail(to, counts.Failure{Code: code, Local: isLocal, Idempotent: b.Tracked.Link != 0, Last: now})
	s.cfg.Receipts.Watch.Resent.NoteFailure(s.client.Digest(), now.UnixMilli())
}

// noteWriter tells the client's other connections that a write has succeeded. It says so again at each tick of the clock, since
// a full list of writers forgets some.
func (s *Pipeline) noteWriter() {
	now := s.cfg.Clock.Seconds() + 1
	if s.succeededAt.Load() != now {
		s.succeededAt.Store(now)
		s.client.Counts().Failures.NoteWriter(counts.Target{Client: s.client.Name(), Host: s.client.Host})
	}
}

func (s *Pipeline) targetOf(topic []byte, id kafkaid.TopicID, partition int32) counts.Target {
	name := s.client.Topics.Name(topic[:min(len(topic), maxTopicName)], id)
	return counts.Target{Client: s.client.Name(), Host: s.client.Host, Topic: name, Partition: partition}
}

// NoteResponse tells the status page that the client is there to get the response to p. The connection is locked.
func (s *Pipeline) NoteResponse(p *step.Request) {
	failures := &s.client.Counts().Failures
	if !failures.AwaitsDelivery(counts.Target{Client: s.client.Name(), Host: s.client.Host}) || s.noted.Read(p.Frame) != nil {
		return
	}
	for i := range s.noted.Partitions {
		if part := &s.noted.Partitions[i]; !p.Batches[i].HasFailed {
			failures.Deliver(s.targetOf(part.Topic, part.TopicID, part.Index))
		}
	}
}

// NoteLeft tells the status page that the client has closed its connection without the response to p. leftAt is that time, by
// Clock.Now. The connection is locked.
func (s *Pipeline) NoteLeft(p *step.Request, leftAt int64) {
	if p.Acks0 || s.noted.Read(p.Frame) != nil {
		return
	}
	f := counts.Failure{Code: wire.RequestTimedOut, Local: true, Attempt: time.Duration(leftAt - p.Since)}
	f.Last = time.Now().Add(time.Duration(leftAt - s.cfg.Clock.Now()))
	for i := range s.noted.Partitions {
		part := &s.noted.Partitions[i]
		f.Idempotent = part.Batch.ProducerID >= 0
		s.client.Counts().Failures.Leave(s.targetOf(part.Topic, part.TopicID, part.Index), f)
	}
}
