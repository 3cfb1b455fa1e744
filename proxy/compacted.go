package proxy

import (
	"context"
	"math"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/proxy/internal/notices"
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

// viewLog returns a view of the log that batch i is for.
func (s *requests) viewLog(i int) *upstream.LogView {
	part := &s.produce.Partitions[i]
	return upstream.ViewLog(s.askIfOffered, s.topics.Name(part.Topic, part.TopicID), part.Index)
}

// askIfOffered is askBroker. It refuses a request that the broker doesn't know, where the broker
// would close the connection.
func (s *requests) askIfOffered(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch newest, err := s.newest(kmsg.Key(req.Key())); {
	case err != nil:
		return nil, err
	case newest < req.GetVersion() && req.Key() != int16(kmsg.ApiVersions):
		return nil, errNotOffered
	}
	return s.askBroker(req)
}

const errNotOffered = sarama.ErrUnsupportedVersion

// askTail carries out an Ask verdict for batch i.
func (s *requests) askTail(i int, tail *stamp.Tail, known *policyOf) error {
	log := s.viewLog(i)
	if topic := s.produce.Partitions[i].TopicIndex; known.policy == stamp.Unasked || known.topic != topic {
		switch compacts, told, err := log.Compacts(s.ctx); {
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
		if end, err = log.End(s.ctx); upstream.IsFinal(err) {
			end, err = math.MaxInt64, nil
		}
	}
	tail.Asked(known.policy, end)
	return err
}

// readTail carries out a Read verdict for batch i. It says so if a right is missing.
func (s *requests) readTail(i int, tail *stamp.Tail, batch []stamp.Record, from int64) error {
	log, err := s.viewLog(i), error(errNotOffered)
	if tail.End() != math.MaxInt64 {
		err = s.proxy.receipts.ReadTail(s.ctx, log, tail, batch, from)
	}
	if upstream.IsFinal(err) {
		var start int64
		if start, err = log.Start(s.ctx); upstream.IsFinal(err) {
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
	part := &s.produce.Partitions[i]
	n.Topic = s.topics.Name(part.Topic, part.TopicID)
	s.notice(n)
	return nil
}
