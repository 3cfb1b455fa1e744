package stamping

import (
	"context"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/report/notices"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/ask"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// On a compacted topic, the log decides whether a record with a record key is left out; see stamp.Tail. The
// requests about the log go over the session's connection. So they have the rights of its login, and their
// responses come after those to the client's earlier batches.

// AskAhead sends the requests that p's retries may need, and does not wait for the responses. So they share
// the round trip that confirms the topic. Unless all is set, AskAhead skips the topics that are confirmed
// already.
func (s *Step) AskAhead(p *step.Request, all bool) {
	s.logStarts = nil
	if s.cfg.Receipts.Empty() || !s.cfg.Stamp || s.ask.Unstampable() {
		return
	}
	var partitions []topics.Partition
	for i := range s.view.Partitions {
		part := &s.view.Partitions[i]
		at := topics.Partition{Topic: s.client.Topics.Known(part.Topic, part.TopicID), Index: part.Index}
		if s.ask.IsConfirmed(at.Topic) && !all || !s.wants(p, i) || !s.mayBeRetry(part) {
			continue
		}
		partitions = append(partitions, at)
		digests, _ := s.cfg.Receipts.Digest(s.view.RecordsOf(i)) // nil if it can't be read
		if topic := s.client.Topics.Name(part.Topic, part.TopicID); topic != "" && hasRecordKey(digests) {
			s.ask.Once(kafkalog.AboutPolicy(topic))
			s.ask.Once(s.ask.ViewLog(i).EndRequest())
		}
	}
	if partitions != nil && p.Version >= step.WithLogStart {
		s.logStarts = s.ask.LogStartsOnce(partitions)
	}
}

// mayBeRetry reports whether a batch has no producer id, and its client has open copies in its partition.
func (s *Step) mayBeRetry(part *wire.ProducePartition) bool {
	at := stamp.Place{Client: s.client.Digest(), Topic: s.client.Topics.Known(part.Topic, part.TopicID), Partition: part.Index}
	return part.Batch.ProducerID < 0 && s.cfg.Receipts.MayHaveRetries(at)
}

func hasRecordKey(records []stamp.Record) bool {
	return slices.ContainsFunc(records, func(r stamp.Record) bool { return r.Key != 0 })
}

// askTail carries out an Ask verdict for batch i: it asks whether the topic is compacted, and where the log
// ends. The policy is not kept for the next request, since an administrator may change it.
func (s *Step) askTail(i int, tail *stamp.Tail) error {
	log := s.ask.ViewLog(i)
	log.Ask = func(_ context.Context, req kmsg.Request) (kmsg.Response, error) { return s.ask.Once(req)() }
	policy := stamp.Untold
	compacts, isKnown, err := log.Compacts(s.client.Ctx)
	switch {
	case err != nil && !kafkalog.IsFinal(err):
		return err
	case compacts:
		policy = stamp.Compacts
	case isKnown:
		tail.Asked(stamp.Keeps, 0)
		return nil
	}
	end, err := log.End(s.client.Ctx)
	if kafkalog.IsFinal(err) {
		end, err = math.MaxInt64, nil
	}
	tail.Asked(policy, end)
	return err
}

// readTail carries out a Read verdict for batch i. It raises a notice if the user may not read the log or the
// topic's policy.
//
// Without READ, the retry is stored again if anybody has written to the partition since.
func (s *Step) readTail(i int, tail *stamp.Tail, batch []stamp.Record, from int64) error {
	log := s.ask.ViewLog(i)
	var err error
	if tail.End() == math.MaxInt64 { // the broker has refused to say where the log ends
		err = ask.ErrNotOffered
	} else {
		err = s.cfg.Receipts.ReadTail(s.client.Ctx, &kafkalog.Reader{Ask: log.Ask, Topic: log.Topic, Index: log.Index}, tail, batch, from)
	}
	if kafkalog.IsFinal(err) {
		var start int64
		start, err = log.Start(s.client.Ctx)
		if kafkalog.IsFinal(err) {
			err = nil
		}
		tail.Forbid(start)
	}
	if err != nil {
		return err
	}
	var n notices.Notice
	switch isPolicyUnknown := tail.Policy() == stamp.Untold; {
	case isPolicyUnknown && tail.Blind():
		n.Kind = notice.PolicyAndLogHidden
	case isPolicyUnknown:
		n.Kind = notice.PolicyHidden
	case tail.Blind():
		n.Kind = notice.CompactedLogHidden
	default:
		return nil
	}
	part := &s.view.Partitions[i]
	n.Topic = s.client.Topics.Name(part.Topic, part.TopicID)
	s.client.Notice(n)
	return nil
}
