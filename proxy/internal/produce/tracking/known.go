package tracking

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/kafkaerr"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// manyProducers is how many producers a broker may list in one answer, as far as that can be
// foreseen. Some partitions have had thousands of them.
const manyProducers = 10_000

// askKnown asks the broker whether it knows the producers of these batches.
func (s *Step) askKnown(p *step.Request, about []int) {
	if s.cfg.Dialer.Emulates() { // the broker knows no producer, even if it can't say so
		for _, i := range about {
			p.Batches[i].Tracked.Known = dedup.No
		}
		return
	}
	s.conn.Flush()
	select {
	case s.client.Endpoint.Asking <- struct{}{}:
		defer func() { <-s.client.Endpoint.Asking }()
	case <-time.After(time.Second): // others wait for a slow answer; that must not hold up this client
	}
	for n := 1; len(about) > 0; {
		n = min(n, len(about))
		listed := s.askProducers(p, about[:n])
		about = about[n:]
		n = max(1, manyProducers/(1+listed/n))
	}
}

// askProducers is askKnown with one request (DescribeProducers, KIP-664, Kafka 2.8). It returns
// how many producers the broker has listed.
func (s *Step) askProducers(p *step.Request, about []int) (listed int) {
	answer := func(i int, a dedup.Answer) { p.Batches[i].Tracked.Known = a }
	type topicPartition struct {
		topic string
		index int32
	}
	sent := make(map[topicPartition]int, len(about))
	req := kmsg.NewPtrDescribeProducersRequest()
	version, err := s.ask.Newest(kmsg.DescribeProducers)
	var topic string // the name of the topic with this index in the request
	var unnamed error
	of := -1
	for _, i := range about {
		answer(i, dedup.NeverTells)
		part := &s.view.Partitions[i]
		if version < 0 || err != nil {
			continue
		}
		if part.TopicIndex != of {
			topic, unnamed = s.ask.NameOf(part)
			of = part.TopicIndex
		}
		switch {
		case unnamed != nil:
			answer(i, dedup.No)
		case topic != "":
			sent[topicPartition{topic, part.Index}] = i
			if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != topic {
				req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: topic})
			}
			last := &req.Topics[len(req.Topics)-1]
			last.Partitions = append(last.Partitions, part.Index)
		}
	}
	if len(sent) == 0 {
		return 0
	}
	resp, err := s.ask.Send(req)
	if err != nil {
		return 0
	}
	for _, t := range resp.(*kmsg.DescribeProducersResponse).Topics {
		for _, told := range t.Partitions {
			i, ok := sent[topicPartition{t.Topic, told.Partition}]
			if !ok {
				continue
			}
			listed += len(told.ActiveProducers)
			p.Batches[i].NotLeader = told.ErrorCode == wire.NotLeaderOrFollower
			known := slices.ContainsFunc(told.ActiveProducers, func(one kmsg.DescribeProducersResponseTopicPartitionActiveProducer) bool {
				return one.ProducerID == p.Batches[i].Tracked.ProducerID
			})
			if known {
				answer(i, dedup.Yes)
			} else if told.ErrorCode == wire.None || kafkaerr.IsRetriable(told.ErrorCode) {
				answer(i, dedup.No)
			}
		}
	}
	return listed
}
