package stamping

import (
	"math"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/upstream"
)

// On a compacted topic, the log decides whether a record with a key is left out; see stamp.Tail.
// The questions go over the session's connection. So they have the rights of its login, and their
// answers come behind those to the client's earlier batches.

// policyOf is the policy of one topic in a request. It is not kept for the next request, since an
// administrator may change it.
type policyOf struct {
	topic  int // its index in the request
	policy stamp.Policy
}

// askTail carries out an Ask verdict for batch i.
func (s *Step) askTail(i int, tail *stamp.Tail, known *policyOf) error {
	log := s.ask.ViewLog(i)
	if topic := s.view.Partitions[i].TopicIndex; known.policy == stamp.Unasked || known.topic != topic {
		switch compacts, told, err := log.Compacts(s.client.Ctx); {
		case err != nil && !upstream.IsFinal(err):
			return err
		case !told:
			*known = policyOf{topic, stamp.Untold}
		case compacts:
			*known = policyOf{topic, stamp.Compacts}
		default:
			*known = policyOf{topic, stamp.Keeps}
		}
	}
	var end int64
	var err error
	if known.policy != stamp.Keeps {
		if end, err = log.End(s.client.Ctx); upstream.IsFinal(err) {
			end, err = math.MaxInt64, nil
		}
	}
	tail.Asked(known.policy, end)
	return err
}

// readTail carries out a Read verdict for batch i. It says so if a right is missing.
func (s *Step) readTail(i int, tail *stamp.Tail, batch []stamp.Record, from int64) error {
	log, err := s.ask.ViewLog(i), error(ask.ErrNotOffered)
	if tail.End() != math.MaxInt64 {
		err = s.cfg.Receipts.ReadTail(s.client.Ctx, upstream.ViewLog(log.Ask, log.Topic, log.Index), tail, batch, from)
	}
	if upstream.IsFinal(err) {
		var start int64
		if start, err = log.Start(s.client.Ctx); upstream.IsFinal(err) {
			err = nil
		}
		tail.Forbid(start)
	}
	if err != nil {
		return err
	}
	var n notices.Notice
	switch untold := tail.Policy() == stamp.Untold; {
	case untold && tail.Blind():
		n = notices.Notice{
			What:   "can't find out whether a topic is compacted, and can't read it; if it is compacted, a record that looks like a retry is left out even if another value of its key was written since",
			Remedy: "give the user DESCRIBE_CONFIGS and READ on the topic",
		}
	case untold:
		n = notices.Notice{
			What:   "can't find out whether a topic is compacted; a retry is stored again if another value of its key was written since",
			Remedy: "give the user DESCRIBE_CONFIGS on the topic",
		}
	case tail.Blind():
		n = notices.Notice{
			What:   "can't read a compacted topic; a retry is stored again if anything else was written to its partition since",
			Remedy: "give the user READ on the topic",
		}
	default:
		return nil
	}
	part := &s.view.Partitions[i]
	n.Topic = s.client.Topics.Name(part.Topic, part.TopicID)
	s.client.Notice(n)
	return nil
}
