package fake

import (
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Tier moves the first records of partition 0 of the topic orders to remote storage, as Kafka 3.6 and
// 3.7 have it. Reading them takes a time. A Fetch that waits less gets no record and no error.
func Tier(k *kfake.Cluster, records int64, takes time.Duration) {
	Withhold(k, func(offset int64, wait time.Duration) bool { return offset < records && wait < takes })
	k.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		const firstLocal = -4
		k.KeepControl()
		r := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		r.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "orders", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: records}}}}
		return r, nil, req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0].Timestamp == firstLocal
	})
}

// Withhold answers some Fetch requests for partition 0 of the topic orders without records, at once.
// Their high watermark is the one that the partition has now.
func Withhold(k *kfake.Cluster, which func(offset int64, wait time.Duration) bool) {
	told := kmsg.NewFetchResponseTopicPartition()
	told.HighWatermark = k.PartitionInfo("orders", 0).HighWatermark
	k.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		asked := req.(*kmsg.FetchRequest)
		r := req.ResponseKind().(*kmsg.FetchResponse)
		r.Topics = []kmsg.FetchResponseTopic{{Topic: "orders", Partitions: []kmsg.FetchResponseTopicPartition{told}}}
		return r, nil, which(asked.Topics[0].Partitions[0].FetchOffset, time.Duration(asked.MaxWaitMillis)*time.Millisecond)
	})
}
