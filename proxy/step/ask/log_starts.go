package ask

import (
	"cmp"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// Offsets holds a broker's responses to ListOffsets. It lacks the partitions for which there is no response.
type Offsets map[topics.Partition]kmsg.ListOffsetsResponseTopicPartition

// ListOffsets asks where the logs of some partitions start or end, in one request. at is kafkalog.Oldest or
// kafkalog.Newest. Everybody who may write may ask that.
func (b *Broker) ListOffsets(all []topics.Partition, at int64) Offsets {
	return b.postListOffsets(all, at, b.postIfOffered)()
}

// LogStartsOnce asks where some logs start, by way of Once.
func (b *Broker) LogStartsOnce(all []topics.Partition) (await func() Offsets) {
	return sync.OnceValue(b.postListOffsets(all, kafkalog.Oldest, b.Once))
}

func (b *Broker) postListOffsets(all []topics.Partition, timestamp int64, post func(kmsg.Request) kafkalog.Await) (await func() Offsets) {
	all = slices.SortedStableFunc(slices.Values(all), func(a, b topics.Partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
	})
	req := kafkalog.NewListOffsets(kafkalog.AsConsumer)
	handles := make(map[string]uint32)
	for _, at := range slices.Compact(all) {
		name := b.client.Topics.NameOf(at.Topic)
		if name == "" {
			continue
		}
		if handles[name] == 0 {
			handles[name] = at.Topic
		}
		kafkalog.AddToListOffsets(req, name, timestamp, at.Index)
	}
	if len(req.Topics) == 0 {
		return func() Offsets { return nil }
	}
	posted := post(req)
	return func() Offsets {
		resp, err := posted()
		if err != nil {
			return nil
		}
		offsets := make(Offsets, len(all))
		for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				offsets[topics.Partition{Topic: handles[t.Topic], Index: p.Partition}] = p
			}
		}
		return offsets
	}
}
