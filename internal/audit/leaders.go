package audit

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/internal/kafka/leaders"
)

// This file finds a topic's leaders. A former leader may still name itself, and its log lacks the newest records. So one
// broker's word is not enough; see package leaders.

const (
	maxWitnesses = 3 // after any one failure, two of them answer
	// witnessTimeout is how long a broker that hangs can delay the lookup, if only one other is left.
	witnessTimeout = 5 * time.Second
)

// fetchMetadata requests the topic's id, its partitions and their leaders. It does not use kadm,
// which might return an old response from its cache.
func (t *Topic) fetchMetadata(ctx context.Context) error {
	first, err := t.askForLeaders(ctx, t.client)
	if err != nil {
		return err
	}
	found := new(leaders.Known).Decide(leaders.Question{Topic: t.Name}, t.withWitnesses(ctx, first))
	if err := ctx.Err(); err != nil {
		return err
	}
	if t.leaders != nil && t.id != found.ID {
		return fmt.Errorf("topic %q was deleted and created again while it was read%w", t.Name, errPermanent)
	}
	t.id = found.ID
	t.leaders = make(map[int32]int32)
	for partition, leader := range found.Leaders {
		t.leaders[int32(partition)] = leader.ID
	}
	return nil
}

// withWitnesses returns the first answer, and those of two listed brokers, as far as they answer.
func (t *Topic) withWitnesses(ctx context.Context, first leaders.Answer) []leaders.Answer {
	answers := []leaders.Answer{first}
	if leaders.Witnesses(answers) == nil {
		return answers
	}
	ctx, cancel := context.WithTimeout(ctx, witnessTimeout)
	ids := slices.Sorted(maps.Keys(first.Brokers))
	ids = ids[:min(len(ids), maxWitnesses)]
	results := make(chan leaders.Answer, len(ids))
	var asking sync.WaitGroup
	for _, id := range ids {
		asking.Go(func() {
			answer, _ := t.askForLeaders(ctx, t.client.Broker(int(id))) // after an error, it has no leaders
			answer.From = first.Brokers[id]
			results <- answer
		})
	}
	go func() { // cancelling the last request would close its connection
		asking.Wait()
		cancel()
	}()
	for range ids {
		if answer := <-results; len(answer.Leaders) > 0 {
			answers = append(answers, answer)
		}
		if leaders.Witnesses(answers) == nil {
			break
		}
	}
	return answers
}

func (t *Topic) askForLeaders(ctx context.Context, broker kmsg.Requestor) (a leaders.Answer, _ error) {
	req := kmsg.NewPtrMetadataRequest()
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = &t.Name
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return a, fmt.Errorf("metadata of topic %q: %w", t.Name, err)
	}
	if len(resp.Topics) != 1 {
		return a, fmt.Errorf("metadata of topic %q: the broker returned %d topics", t.Name, len(resp.Topics))
	}
	got := resp.Topics[0]
	switch err := kafkaerr.FromCode(got.ErrorCode); {
	case kafkaerr.Is(err, sarama.ErrUnknownTopicOrPartition):
		return a, fmt.Errorf("topic %q %w", t.Name, ErrNoTopic)
	case err != nil:
		return a, fmt.Errorf("topic %q: %w", t.Name, explain(err))
	}
	a.ID = got.TopicID
	a.Leaders = slices.Repeat([]leaders.Leader{{ID: -1, Epoch: -1}}, len(got.Partitions))
	for _, p := range got.Partitions {
		if p.Partition >= 0 && int(p.Partition) < len(a.Leaders) {
			a.Leaders[p.Partition] = leaders.Leader{ID: p.Leader, Epoch: p.LeaderEpoch}
		}
	}
	a.Brokers = make(map[int32]string)
	for _, b := range resp.Brokers {
		a.Brokers[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	return a, nil
}
