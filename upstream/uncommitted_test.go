package upstream

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/dedup/resolver"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// The only follower stands still, and with it the high watermark.
func TestRealKafkaShowsUncommittedBatches_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	k := kafka.Start(t, kafka.Options{Version: kafka.Chosen(), Brokers: 2, Controllers: 1})
	const topic = "balances"
	k.CreateTopic(t, topic, 1, map[string]string{"min.insync.replicas": "2"})
	leader := k.Broker(k.Leader(t, topic, 0))
	client, err := kgo.NewClient(kgo.SeedBrokers(leader.Addr(kafka.Direct)), kgo.MaxVersions(kversion.V2_1_0()),
		kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ask := client.SeedBrokers()[0].Request
	follower := k.Broker(3 - leader.ID)
	follower.Pause()
	defer follower.Resume()
	mark := kmsg.RecordBatch{ProducerID: -1, ProducerEpoch: 7, FirstSequence: 3}
	part := kmsg.ProduceRequestTopicPartition{Records: batches.Of(mark, slices.Repeat([]kmsg.Record{{Value: []byte("1")}}, 300)...)}
	write := &kmsg.ProduceRequest{Acks: 1, Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{part}}}}
	eventually(t, "the leader has the batch", func() bool {
		resp, err := ask(t.Context(), write)
		return err == nil && resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode == 0
	})

	for name, ask := range map[string]kafkalog.Ask{"4.4": ask, "4.5": refusingReplicas(ask)} {
		log := kafkalog.Reader{Topic: topic, Ask: ask}
		if end, err := log.End(t.Context()); end != 300 || err != nil {
			t.Errorf("%s: the log ends at %d, %v", name, end, err)
		}
		for sequence, isStored := range map[int32]bool{3: true, 4: false} {
			s := kafkalog.Search{ProducerID: -1, Epoch: 7, BaseSequence: sequence, Reach: resolver.Written}
			if _, err := log.Find(t.Context(), s); !errors.Is(err, kafkalog.ErrNotCommitted) {
				t.Fatalf("%s: a consumer's search ends with %v", name, err)
			}
			s.AtLeader = true
			if found, err := log.Find(t.Context(), s); err != nil || (found.Batch != nil) != isStored {
				t.Errorf("%s, sequence number %d: %d bytes are found, %v", name, sequence, len(found.Batch), err)
			}
		}
	}
}

// refusingReplicas answers ListOffsets as Kafka 4.5 does for a user without ClusterAction.
func refusingReplicas(ask kafkalog.Ask) kafkalog.Ask {
	return func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		resp, err := ask(ctx, req)
		if list, is := req.(*kmsg.ListOffsetsRequest); is && err == nil && list.ReplicaID != kafkalog.AsConsumer {
			p := &resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
			p.ErrorCode, p.Offset = wire.TopicAuthorizationFailed, -1
		}
		return resp, err
	}
}
