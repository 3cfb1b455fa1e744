package defaults

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// eventually repeats a step of Kafka's operator until it returns no error.
func eventually(t *testing.T, what string, step func(context.Context) error) {
	t.Helper()
	var last error
	done := wait.For(longest, func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		last = step(ctx)
		return last == nil
	})
	if !done {
		t.Fatalf("no verdict: %s fails for %v: %v", what, longest, last)
	}
}

// connect returns a client that is closed when the test ends.
func connect(t *testing.T, bootstrap []string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(bootstrap...))...)
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

// createTopic creates a topic with these replicas for each partition.
func (st *stage) createTopic(t *testing.T, name string, replicas [][]int32) {
	t.Helper()
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for partition, ids := range replicas {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(partition), Replicas: ids})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := st.cluster.Request(t.Context(), req)
	must(t, err)
	must(t, kerr.ErrorForCode(resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode))
	eventually(t, "creating "+name, func(ctx context.Context) error { return st.placed(ctx, []string{name}, replicas) })
}

// spread returns three replicas for each of four partitions. Each of up to four brokers leads one.
func spread(brokers []*kafka.Broker) (replicas [][]int32) {
	for partition := range 4 {
		var ids []int32
		for i := range 3 {
			ids = append(ids, brokers[(partition+i)%len(brokers)].ID)
		}
		replicas = append(replicas, ids)
	}
	return replicas
}

// balance spreads all topics over these brokers. It returns when all replicas are in sync, and
// the first ones lead.
func (st *stage) balance(t *testing.T, brokers []*kafka.Broker) {
	t.Helper()
	st.assign(t, spread(brokers))
}

// assign gives the partitions of all topics these replicas, and returns like balance.
func (st *stage) assign(t *testing.T, replicas [][]int32) {
	t.Helper()
	topics := slices.Collect(maps.Keys(st.sides()))
	var change kadm.AlterPartitionAssignmentsReq
	var all kadm.TopicsSet
	for _, topic := range topics {
		for partition, ids := range replicas {
			change.Assign(topic, int32(partition), ids)
			all.Add(topic, int32(partition))
		}
	}
	eventually(t, "moving replicas", func(ctx context.Context) error {
		answers, err := st.cluster.Admin().AlterPartitionAssignments(ctx, change)
		return errors.Join(err, answers.Error())
	})
	eventually(t, "electing leaders", func(ctx context.Context) error {
		_, err := st.cluster.Admin().ElectLeaders(ctx, kadm.ElectPreferredReplica, all)
		return errors.Join(err, st.placed(ctx, topics, replicas))
	})
}

// placed returns an error unless every broker says that the topics have these replicas, that
// they are in sync, and that the first ones lead.
func (st *stage) placed(ctx context.Context, topics []string, replicas [][]int32) error {
	req := kmsg.NewPtrMetadataRequest()
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	for _, b := range st.cluster.Brokers() {
		client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr(kafka.Direct)))
		if err != nil {
			return err
		}
		resp, err := req.RequestWith(ctx, client.SeedBrokers()[0])
		client.Close()
		if err != nil {
			return err
		}
		for _, topic := range resp.Topics {
			if len(topic.Partitions) != len(replicas) {
				return fmt.Errorf("%v doesn't know %s", b, *topic.Topic)
			}
			for _, p := range topic.Partitions {
				if want := replicas[p.Partition]; !slices.Equal(p.Replicas, want) || len(p.ISR) < len(want) || p.Leader != want[0] {
					return fmt.Errorf("%v says of %s/%d: leader %d, replicas %v, in sync %v", b, *topic.Topic, p.Partition, p.Leader, p.Replicas, p.ISR)
				}
			}
		}
	}
	return nil
}
