package tracking

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
)

// maxListedProducers is roughly how many producers one DescribeProducers response should list. Some partitions
// have had thousands of them.
const maxListedProducers = 10_000

// checkProducersKnown asks the broker whether it knows the producers of the batches with these indexes.
func (s *Step) checkProducersKnown(p *step.Request, indexes []int) {
	if s.cfg.Dialer.Emulates() { // a broker without idempotence knows no producer
		for _, i := range indexes {
			p.Batches[i].Tracked.Known = dedup.No
		}
		return
	}
	s.conn.Flush()
	select {
	case s.client.Endpoint.Asking <- struct{}{}:
		defer func() { <-s.client.Endpoint.Asking }()
	case <-time.After(time.Second): // a slow response to another session must not hold up this client
	}
	// The first request asks about one partition. Each response shows how many partitions fit into the next
	// request.
	for n := 1; len(indexes) > 0; {
		n = min(n, len(indexes))
		listed := s.describeProducers(p, indexes[:n])
		indexes = indexes[n:]
		n = max(1, maxListedProducers/(1+listed/n))
	}
}

// describeProducers sends one DescribeProducers request (KIP-664, Kafka 2.8) for checkProducersKnown. It
// returns how many producers the broker has listed.
func (s *Step) describeProducers(p *step.Request, indexes []int) (listed int) {
	setKnown := func(i int, a dedup.Answer) { p.Batches[i].Tracked.Known = a }
	type topicPartition struct {
		topic string
		index int32
	}
	sent := make(map[topicPartition]int, len(indexes))
	req := kmsg.NewPtrDescribeProducersRequest()
	isOffered, err := s.ask.Serves(kmsg.DescribeProducers, req.Version)
	var topic string // the name of the topic at topicIndex in the request
	var nameErr error
	topicIndex := -1
	for _, i := range indexes {
		setKnown(i, dedup.NeverTells)
		part := &s.view.Partitions[i]
		if !isOffered || err != nil {
			continue
		}
		if part.TopicIndex != topicIndex {
			topic, nameErr = s.ask.NameOf(part)
			topicIndex = part.TopicIndex
		}
		switch {
		case nameErr != nil:
			setKnown(i, dedup.No)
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
		for _, resp := range t.Partitions {
			i, ok := sent[topicPartition{t.Topic, resp.Partition}]
			if !ok {
				continue
			}
			listed += len(resp.ActiveProducers)
			p.Batches[i].NotLeader = resp.ErrorCode == wire.NotLeaderOrFollower
			known := slices.ContainsFunc(resp.ActiveProducers, func(one kmsg.DescribeProducersResponseTopicPartitionActiveProducer) bool {
				return one.ProducerID == p.Batches[i].Tracked.ProducerID
			})
			if known {
				setKnown(i, dedup.Yes)
			} else if resp.ErrorCode == wire.None || kafkaerr.IsRetriable(resp.ErrorCode) {
				setKnown(i, dedup.No)
			}
		}
	}
	return listed
}
