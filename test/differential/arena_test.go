package differential

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// The partitions of the arena's topic. One broker leads them all.
const (
	ungated int32 = iota // written directly to Kafka
	gated                // written through Oncegate
	probe                // shows whether a change has reached the brokers
	arenaPartitions
)

// arena is a topic that two brokers lead in turn. Its third replica is never in sync. So a
// test can make Kafka itself return two errors: 6 from the broker that doesn't lead, and 19
// while three replicas must be in sync.
type arena struct {
	*kafka.Cluster
	hops   *hops
	leader int32        // broker 1 or 2
	few    bool         // too few replicas are in sync
	conns  [3]*raw.Conn // the test's own connections, by broker
}

const arenaTopic = "errors"

func newArena(t *testing.T) *arena {
	t.Helper()
	a := &arena{
		// A slow machine must not change which replicas are in sync.
		Cluster: kafka.Start(t, kafka.Options{Version: kafka.V44, Brokers: 3, Config: map[string]string{
			"replica.lag.time.max.ms": "60000",
			// After a move, the follower must not pause for long.
			"replica.fetch.backoff.ms": "10", "replica.fetch.wait.max.ms": "50",
		}}),
		hops: newHops(), leader: 1,
	}
	t.Cleanup(func() {
		for _, c := range a.conns {
			if c != nil {
				c.Close()
			}
		}
	})
	for _, b := range a.Brokers()[:2] {
		tap.Listen(t, a.FaultyBootstrap()[b.ID-1], func() string { return b.Addr(kafka.Faulty) }, tap.EachRequest(a.hops.serve))
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = arenaTopic, -1, -1
	for p := range arenaPartitions {
		on := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		on.Partition, on.Replicas = p, []int32{1, 2, 3}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, on)
	}
	req.Topics = append(req.Topics, topic)
	ctx, cancel := context.WithTimeout(t.Context(), exchangeTimeout)
	defer cancel()
	r, err := a.Request(ctx, req)
	if err == nil {
		err = kerr.ErrorForCode(r.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Broker(3).Stop(); err != nil {
		t.Fatal(err)
	}
	a.awaitLeader(t)
	return a
}

// move makes the other broker the leader of all partitions.
func (a *arena) move(t *testing.T) {
	t.Helper()
	// A new leader returns no end offset while too few replicas are in sync.
	defer a.replicas(t, a.few)
	a.replicas(t, false)
	a.leader = other(a.leader)
	var change kadm.AlterPartitionAssignmentsReq
	var set kadm.TopicsSet
	for p := range arenaPartitions {
		change.Assign(arenaTopic, p, []int32{a.leader, other(a.leader), 3})
		set.Add(arenaTopic, p)
	}
	ctx, cancel := context.WithTimeout(t.Context(), exchangeTimeout)
	defer cancel()
	r, err := a.Admin().AlterPartitionAssignments(ctx, change)
	if err == nil {
		err = r.Error()
	}
	if err == nil {
		_, err = a.Admin().ElectLeaders(ctx, kadm.ElectPreferredReplica, set)
	}
	if err != nil {
		t.Fatalf("moving the leaders: %v", err)
	}
	a.awaitLeader(t)
}

func other(broker int32) int32 { return 3 - broker }

// awaitLeader waits until both brokers know the leader: the leader answers, and the other
// broker refuses.
func (a *arena) awaitLeader(t *testing.T) {
	t.Helper()
	for _, b := range a.Brokers()[:2] {
		want := int16(0)
		if b.ID != a.leader {
			want = kerr.NotLeaderForPartition.Code
		}
		for p := range arenaPartitions {
			await(t, b, askEnd(arenaTopic, p), want, endCode)
		}
	}
}

// logOf returns what reads a partition from its leader.
func (a *arena) logOf(t *testing.T, partition int32) partitionLog {
	t.Helper()
	return partitionLog{a.ask(t), arenaTopic, partition}
}

// ask returns the test's own connection to the leader.
func (a *arena) ask(t *testing.T) *raw.Conn {
	t.Helper()
	if a.conns[a.leader] == nil {
		c, err := raw.Dial(a.Broker(a.leader).Addr(kafka.Direct), exchangeTimeout)
		if err != nil {
			t.Fatal(err)
		}
		a.conns[a.leader] = c
	}
	a.conns[a.leader].SetDeadline(time.Now().Add(exchangeTimeout))
	return a.conns[a.leader]
}

// replicas sets whether too few replicas are in sync.
func (a *arena) replicas(t *testing.T, few bool) {
	t.Helper()
	if a.few == few {
		return
	}
	a.few = few
	least, want := "2", int16(0)
	if few {
		least, want = "3", kerr.NotEnoughReplicas.Code
	}
	ctx, cancel := context.WithTimeout(t.Context(), exchangeTimeout)
	defer cancel()
	r, err := a.Admin().AlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "min.insync.replicas", Value: &least}}, arenaTopic)
	if err == nil {
		err = r[0].Err
	}
	if err != nil {
		t.Fatalf("min.insync.replicas=%s: %v", least, err)
	}
	for _, b := range a.Brokers()[:2] {
		if b.ID == a.leader {
			batch := raw.Batch{Topic: arenaTopic, Partition: probe, PID: -1, Epoch: -1, First: -1, Values: [][]byte{[]byte("probe")}}
			req := raw.Request(&batch)
			if few {
				req.TimeoutMillis = 20 // a probe that is stored just before the change waits for its whole timeout
			}
			await(t, b, req, want, func(r kmsg.Response) int16 { return raw.AnswerOf(r).Code })
		}
	}
}

// await repeats a request until the broker answers with the wanted error code.
func await(t *testing.T, b *kafka.Broker, req kmsg.Request, want int16, code func(kmsg.Response) int16) {
	t.Helper()
	c, err := raw.Dial(b.Addr(kafka.Direct), exchangeTimeout)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	wait.Until(t, fmt.Sprintf("%v answers with error code %d", b, want), func() bool {
		r, err := c.Ask(req)
		if err != nil {
			t.Fatalf("%v never answered with error code %d: %v", b, want, err)
		}
		return code(r) == want
	})
}
