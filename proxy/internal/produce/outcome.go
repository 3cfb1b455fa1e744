package produce

import (
	"time"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// maxTopicName is more than the length of any topic's name. Clients may send longer ones.
const maxTopicName = 256

// noteOutcome tells the status page what the client gets for batch i. isLocal says that the code is Oncegate's
// own. While nothing fails, most successes take no lock.
func (s *Pipeline) noteOutcome(p *step.Request, i int, topic []byte, id [16]byte, code int16, isLocal bool) {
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
	name := s.client.Topics.Name(topic[:min(len(topic), maxTopicName)], id)
	to := counts.Target{Client: s.client.Name(), Host: s.client.Host, Topic: name, Partition: b.Partition}
	if isStored {
		failures.Succeed(to)
		return
	}
	now := time.Now()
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
