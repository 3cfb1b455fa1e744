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
// own. While nothing fails, a success only reads two flags.
func (s *Pipeline) noteOutcome(p *step.Request, i int, topic []byte, id [16]byte, code int16, isLocal bool) {
	failures := &s.client.Counts().Failures
	anyFailing := failures.NoteAnswer()
	isStored := code == wire.None || code == wire.DuplicateSequenceNumber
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
