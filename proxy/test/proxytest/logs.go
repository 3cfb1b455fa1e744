package proxytest

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// End returns a partition's log end offset.
func (c *Client) End(partition int32) int64 {
	c.T.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = 4, -1
	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic = Topic
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Partition, part.Timestamp = partition, -1
	topic.Partitions = append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	return c.Ask(req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

// ReadLog reads count records of all partitions directly from the brokers.
func (r *Rig) ReadLog(t *testing.T, count int) (all []*kgo.Record) {
	t.Helper()
	reader, err := kgo.NewClient(kgo.SeedBrokers(r.Broker.ListenAddrs()...), kgo.ConsumeTopics(Topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	for len(all) < count {
		fetches := reader.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("%d of %d records are stored", len(all), count)
		}
		all = append(all, fetches.Records()...)
	}
	return all
}

// Ends returns the number of records in the first partitions.
func (c *Client) Ends(partitions int32) (all []int64) {
	c.T.Helper()
	for i := range partitions {
		all = append(all, c.End(i))
	}
	return all
}

// Values returns all values in the log.
func (r *Rig) Values(t *testing.T) (all string) {
	t.Helper()
	for _, record := range r.ReadLog(t, int(r.Direct(t).End(0))) {
		all += string(record.Value)
	}
	return all
}

// Values returns the values in partition 0, joined.
func (c *Client) Values() (all string) {
	for _, r := range c.Records() {
		all += string(r.Value)
	}
	return all
}

// Records returns the records in the first MiB of partition 0.
func (c *Client) Records() []*kgo.Record {
	req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, part.PartitionMaxBytes = 11, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: Topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	got, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &c.Ask(req).(*kmsg.FetchResponse).Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	return got.Records
}
