package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// changeTimeout limits the time that a change of the cluster may take.
const changeTimeout = 30 * time.Second

// Admin returns an admin client that connects to the brokers directly.
func (c *Cluster) Admin() *kadm.Client { return kadm.NewClient(c.client) }

// CreateTopic creates a topic with a replica on every broker, but at most 3. It returns
// once all running brokers know the leaders.
func (c *Cluster) CreateTopic(tb testing.TB, name string, partitions int32, configs map[string]string) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), changeTimeout)
	defer cancel()
	values := make(map[string]*string, len(configs))
	for k, v := range configs {
		values[k] = &v
	}
	if _, err := c.Admin().CreateTopic(ctx, partitions, int16(min(3, len(c.brokers))), values, name); err != nil {
		tb.Fatalf("creating topic %s: %v", name, err)
	}
	c.awaitLeaders(tb, name, partitions)
}

// CreateTopicOn creates a topic with one partition. The given brokers have its replicas,
// and the first one is the leader. Like CreateTopic, it returns once all running brokers
// know the leader.
func (c *Cluster) CreateTopicOn(tb testing.TB, name string, brokers ...int32) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), changeTimeout)
	defer cancel()
	req := kmsg.NewPtrCreateTopicsRequest()
	rt := kmsg.NewCreateTopicsRequestTopic()
	rt.Topic, rt.NumPartitions, rt.ReplicationFactor = name, -1, -1
	on := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
	on.Replicas = brokers
	rt.ReplicaAssignment = append(rt.ReplicaAssignment, on)
	req.Topics = append(req.Topics, rt)
	resp, err := req.RequestWith(ctx, c.client)
	if err == nil && len(resp.Topics) == 1 {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil {
		tb.Fatalf("creating topic %s on %v: %v", name, brokers, err)
	}
	c.awaitLeaders(tb, name, 1)
}

// DeleteTopic deletes a topic. It returns once no running broker knows it. Until then, a broker
// could tell of the old topic when it is asked for a new one with that name.
func (c *Cluster) DeleteTopic(tb testing.TB, name string) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), changeTimeout)
	defer cancel()
	if _, err := c.Admin().DeleteTopic(ctx, name); err != nil {
		tb.Fatalf("deleting topic %s: %v", name, err)
	}
	for _, b := range c.brokers {
		c.awaitTopic(tb, name, fmt.Sprintf("%v has forgotten it", b), func(ctx context.Context) (bool, error) {
			if !b.Running() {
				return true, nil
			}
			_, err := c.describe(ctx, int(b.ID), name)
			if errors.Is(err, kerr.UnknownTopicOrPartition) {
				return true, nil
			}
			return false, err
		})
	}
}

// awaitLeaders waits until all running brokers know a topic's leaders, and the leaders know it
// themselves.
func (c *Cluster) awaitLeaders(tb testing.TB, name string, partitions int32) {
	tb.Helper()
	c.awaitAll(tb, name, fmt.Sprintf("the leaders of its %d partitions", partitions), func(all []kmsg.MetadataResponseTopicPartition) bool {
		return len(all) == int(partitions) && !slices.ContainsFunc(all, func(p kmsg.MetadataResponseTopicPartition) bool {
			return p.ErrorCode != 0 || p.Leader < 0
		})
	})
	c.awaitTopic(tb, name, "its leaders answer for it", func(ctx context.Context) (bool, error) {
		ends, err := c.Admin().ListEndOffsets(ctx, name)
		return err == nil && ends.Error() == nil, errors.Join(err, ends.Error())
	})
}

// awaitAll waits until all running brokers return metadata of a topic for which right
// returns true. what describes that state for the failure message.
func (c *Cluster) awaitAll(tb testing.TB, topic, what string, right func([]kmsg.MetadataResponseTopicPartition) bool) {
	tb.Helper()
	for _, b := range c.brokers {
		if !b.Running() {
			continue
		}
		c.awaitTopic(tb, topic, fmt.Sprintf("%v knows %s", b, what), func(ctx context.Context) (bool, error) {
			t, err := c.describe(ctx, int(b.ID), topic)
			return right(t.Partitions), err
		})
	}
}

// Leader returns the id of a partition's leader, or −1 if it has none.
func (c *Cluster) Leader(tb testing.TB, topic string, partition int32) int32 {
	tb.Helper()
	var leader int32
	c.awaitTopic(tb, topic, fmt.Sprintf("partition %d is known", partition), func(ctx context.Context) (bool, error) {
		p, err := c.partition(ctx, topic, partition)
		leader = p.Leader
		return err == nil, err
	})
	return leader
}

// MoveLeader makes the next replica of a partition the leader. It returns that broker's
// id once all running brokers know it. To do this, it changes the order of the replicas
// and lets Kafka elect the preferred one.
func (c *Cluster) MoveLeader(tb testing.TB, topic string, partition int32) int32 {
	tb.Helper()
	var next int32
	c.awaitTopic(tb, topic, fmt.Sprintf("partition %d has another leader", partition), func(ctx context.Context) (bool, error) {
		p, err := c.partition(ctx, topic, partition)
		if err != nil || next != 0 && p.Leader == next {
			return err == nil, err
		}
		if next == 0 {
			at := slices.Index(p.Replicas, p.Leader)
			order := slices.Concat(p.Replicas[at+1:], p.Replicas[:at+1])
			next = order[0]
			var change kadm.AlterPartitionAssignmentsReq
			change.Assign(topic, partition, order)
			r, err := c.Admin().AlterPartitionAssignments(ctx, change)
			if err == nil {
				err = r.Error()
			}
			if err != nil {
				return false, err
			}
		}
		return false, c.electPreferred(ctx, topic, partition)
	})
	c.awaitAll(tb, topic, fmt.Sprintf("that broker %d leads partition %d", next, partition), func(all []kmsg.MetadataResponseTopicPartition) bool {
		return slices.ContainsFunc(all, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == partition && p.Leader == next })
	})
	return next
}

// electPreferred asks Kafka to make a partition's first replica its leader. The caller must look whether that has happened.
func (c *Cluster) electPreferred(ctx context.Context, topic string, partition int32) error {
	req := kmsg.NewPtrElectLeadersRequest()
	req.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: topic, Partitions: []int32{partition}}}
	// With ZooKeeper, the answer may come only at the timeout. Until then, all requests on that connection wait.
	req.TimeoutMillis = 1000
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

// AwaitInSync waits until every replica of a topic is in sync.
func (c *Cluster) AwaitInSync(tb testing.TB, topic string) {
	tb.Helper()
	c.awaitTopic(tb, topic, "all replicas are in sync", func(ctx context.Context) (bool, error) {
		t, err := c.describe(ctx, anyBroker, topic)
		return !slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
			return len(p.ISR) < len(p.Replicas)
		}), err
	})
}

// awaitTopic calls yes again and again until it returns true. what is the expected state,
// as a sentence for the failure message.
func (c *Cluster) awaitTopic(tb testing.TB, topic, what string, yes func(context.Context) (bool, error)) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), changeTimeout)
	defer cancel()
	for {
		ok, err := yes(ctx)
		if ok && err == nil {
			return
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			tb.Fatalf("topic %s: after %v it is still not true that %s (last error: %v)", topic, changeTimeout, what, err)
		}
	}
}

func (c *Cluster) partition(ctx context.Context, topic string, partition int32) (p kmsg.MetadataResponseTopicPartition, err error) {
	t, err := c.describe(ctx, anyBroker, topic)
	for _, p := range t.Partitions {
		if p.Partition == partition {
			return p, kerr.ErrorForCode(p.ErrorCode)
		}
	}
	if err == nil {
		err = fmt.Errorf("topic %s has no partition %d", topic, partition)
	}
	return p, err
}

const anyBroker = -1

// describe requests the metadata of a topic from a broker.
func (c *Cluster) describe(ctx context.Context, broker int, topic string) (t kmsg.MetadataResponseTopic, err error) {
	req := kmsg.NewPtrMetadataRequest()
	rt := kmsg.NewMetadataRequestTopic()
	rt.Topic = &topic
	req.Topics = append(req.Topics, rt)
	var resp kmsg.Response
	if broker == anyBroker {
		resp, err = c.client.Request(ctx, req)
	} else {
		resp, err = c.client.Broker(broker).RetriableRequest(ctx, req)
	}
	if err != nil {
		return t, err
	}
	topics := resp.(*kmsg.MetadataResponse).Topics
	if len(topics) != 1 {
		return t, fmt.Errorf("requested the metadata of topic %s, but the response has %d topics", topic, len(topics))
	}
	return topics[0], kerr.ErrorForCode(topics[0].ErrorCode)
}

// Request sends a request to any broker and returns the response.
func (c *Cluster) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return c.client.Request(ctx, req)
}
