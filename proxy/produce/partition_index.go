package produce

import (
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
)

// partitionIndex finds the batches of a request for one topic by their partitions' numbers,
// since a broker may answer in another order. Peeking into the request again and searching it
// would cost several times as much.
type partitionIndex struct{ at []int32 }

// maxIndexed limits the partition numbers in the index. A session keeps four bytes for each.
const maxIndexed = 4096

// note records the positions of the batches. It returns false if there are none, or if a
// partition's number is too large.
func (p *partitionIndex) note(batches []step.Batch) bool {
	for i := range batches {
		n := batches[i].Partition
		if n < 0 || n >= maxIndexed {
			return false
		}
		if missing := int(n) + 1 - len(p.at); missing > 0 {
			p.at = append(p.at, make([]int32, missing)...)
		}
		p.at[n] = int32(i)
	}
	return len(batches) > 0
}

// find returns the position of a partition's batch, −1 if there is none. Entries that are left
// from earlier requests do no harm.
func (p *partitionIndex) find(batches []step.Batch, partition int32) int {
	if partition < 0 || int(partition) >= len(p.at) {
		return -1
	}
	i := int(p.at[partition])
	if i >= len(batches) || batches[i].Partition != partition {
		return -1
	}
	return i
}

// sameSingleTopic reports whether the request and the response are both about the same single topic.
func sameSingleTopic(p *step.Request, r *wire.ProduceResponse) bool {
	n := len(r.Partitions)
	if n == 0 || r.Partitions[n-1].TopicIndex != 0 || len(p.Topic) == 0 && p.TopicID == kafkaid.NoTopicID {
		return false
	}
	return string(r.Partitions[0].Topic) == string(p.Topic) && r.Partitions[0].TopicID == p.TopicID
}
