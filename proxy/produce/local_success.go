package produce

import (
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// A local success, which Oncegate gives without the broker, also has a log start offset and a log append time.
// Both come from the brokers' earlier responses. If those lack a value, Oncegate asks the broker. If that
// fails, the field says "unknown", but the success itself is certain. So a client can't tell it from a broker's. But the
// append time is −1 without READ, or if the repeated records lie apart.

// localSuccess is a batch of a request that is answered as stored, and does not go upstream.
type localSuccess struct {
	i  int
	at topics.Partition
}

// completeSuccesses sets the log start offset and the log append time of p's local successes.
func (s *Pipeline) completeSuccesses(p *step.Request) {
	var topic topics.Cursor
	var noStart, noTime []localSuccess
	for i := range p.Batches {
		b, part := &p.Batches[i], &s.view.Partitions[i]
		if b.Disposition != step.Local || b.Response.ErrorCode != wire.None {
			continue
		}
		one := localSuccess{i, topics.Partition{Topic: topic.Of(s.client.Topics, part), Index: part.Index}}
		tracked, hadCopy := b.Tracked.Link != 0, b.LeftOut > 0
		s.client.Topics.WithLog(one.at, func(l *topics.Log) {
			a := &b.Response
			if b.LeftOut > 0 && !b.Shortened && a.LogStartOffset >= 0 { // the broker has just returned it
				l.Start, l.StartAt, hadCopy = a.LogStartOffset, s.cfg.Clock.Seconds(), false
			}
			a.LogStartOffset = l.Start
			// A retry with sequence numbers costs no round trip. Repeats may come in large numbers, so all
			// that come within a second share one request.
			if p.Version >= step.WithLogStart && !tracked && (hadCopy || l.Start < 0 || l.StartAt != s.cfg.Clock.Seconds()) {
				noStart = append(noStart, one)
			}
			if l.Clock != topics.CreateTime {
				a.LogAppendTime = l.TimeOf(a.BaseOffset)
			}
			switch {
			case a.LogAppendTime >= 0:
			case tracked && l.Clock != topics.LogAppendTime: // as Kafka answers a duplicate
				a.LogAppendTime = part.Batch.MaxTimestamp
			case l.Clock != topics.CreateTime && !l.Hidden && a.BaseOffset >= 0:
				noTime = append(noTime, one)
			}
		})
	}
	if len(noStart)+len(noTime) > 0 && !s.client.Disconnected.Load() {
		s.askStarts(p, noStart)
		s.readTimes(p, noTime)
	}
}

// askStarts asks where the logs of some batches start, in one request.
func (s *Pipeline) askStarts(p *step.Request, all []localSuccess) {
	if len(all) == 0 {
		return
	}
	partitions := make([]topics.Partition, len(all))
	for n, one := range all {
		partitions[n] = one.at
	}
	starts := s.ask.ListOffsets(partitions, kafkalog.Oldest)
	for _, one := range all {
		start, ok := starts[one.at]
		if ok && start.ErrorCode == wire.None {
			p.Batches[one.i].Response.LogStartOffset = start.Offset
			s.client.NoteLogStart(one.at, start.Offset)
		}
	}
}

// readTimes reads the log append times of some batches from the logs. One partition is enough to learn
// that a topic has no such times, or that the user may not read it.
func (s *Pipeline) readTimes(p *step.Request, all []localSuccess) {
	var without uint32 // the handle of the last topic for which that is so
	for _, one := range all {
		if a := &p.Batches[one.i].Response; one.at.Topic != without {
			a.LogAppendTime = s.client.ReadAppendTime(s.client.Ctx, s.ask.ViewLog(one.i), one.at, a.BaseOffset)
			if a.LogAppendTime < 0 {
				without = one.at.Topic
			}
		}
	}
}
