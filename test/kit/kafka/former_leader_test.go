package kafka

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/test/kit/batches"
)

// The writer relies on this: if NOT_LEADER_OR_FOLLOWER has the offset −1, the batch is not stored. The control is a batch
// that is stored in spite of that error.
func TestFormerLeaderTellsWhetherItHasAppended(t *testing.T) {
	const topic, maxElections = "former", 30
	c := three.Get(t)
	c.CreateTopic(t, topic, 1, nil)
	isControlStored := false
	for round := 0; round < maxElections && !isControlStored; round++ {
		c.AwaitInSync(t, topic)
		leader, answered := c.Leader(t, topic, 0), make(chan map[string]produceerr.Response, 1)
		go func() { answered <- writeUntilTurnedAway(t, c, leader, topic, round) }()
		c.MoveLeader(t, topic, 0)
		failed := <-answered
		stored := readUpTo(t, c, topic, fmt.Sprint("end of ", round))
		for value, r := range failed {
			isStored := slices.Contains(stored, value)
			if isStored && r.IsTurnedAway() {
				t.Fatalf("%q is stored, although its error has no offset", value)
			}
			isControlStored = isControlStored || isStored
		}
	}
	if !isControlStored {
		t.Error("no batch was stored in spite of an error, so the test shows nothing")
	}
}

// writeUntilTurnedAway sends one batch after the other to a broker. It returns the errors, by value.
func writeUntilTurnedAway(t *testing.T, c *Cluster, broker int32, topic string, round int) map[string]produceerr.Response {
	const maxBatches = 100_000
	failed := make(map[string]produceerr.Response)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Broker(broker).Addr(Direct)))
	if err != nil {
		t.Error(err)
		return failed
	}
	defer client.Close()
	topics, err := c.Admin().ListTopics(t.Context(), topic)
	if err != nil {
		t.Error(err)
		return failed
	}
	for n := range maxBatches {
		value := fmt.Sprint(round, "/", n)
		batch := kmsg.ProduceRequestTopicPartition{Records: batches.Of(batches.Plain(), kmsg.Record{Value: []byte(value)})}
		req := kmsg.NewPtrProduceRequest()
		req.Acks = -1
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, TopicID: topics[topic].ID, Partitions: []kmsg.ProduceRequestTopicPartition{batch}}}
		resp, err := req.RequestWith(t.Context(), client.SeedBrokers()[0])
		if err != nil {
			t.Error(err)
			return failed
		}
		p := resp.Topics[0].Partitions[0]
		r := produceerr.Response{Code: p.ErrorCode, Offset: p.BaseOffset}
		if r.Code != 0 {
			failed[value] = r
		}
		if r.IsTurnedAway() {
			return failed
		}
	}
	t.Errorf("broker %d has turned away none of %d batches", broker, maxBatches)
	return failed
}

// readUpTo writes a last value, and returns all values of a topic with one partition.
func readUpTo(t *testing.T, c *Cluster, topic, last string) []string {
	write(t, c, topic, last)
	ends, err := c.Admin().ListEndOffsets(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	end, _ := ends.Lookup(topic, 0)
	return read(t, c.Bootstrap(), topic, int(end.Offset))
}
