package kafkalog

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// mergedFetchBytes is how much of several logs is read at once.
const mergedFetchBytes = 8 * fetchBytes

// partition is a partition as a request names it.
type partition struct {
	topic   string
	topicID kafkaid.TopicID
	index   int32
}

// partitionOf returns the partition that a request is about. It is zero for the kinds that are never merged.
func partitionOf(req kmsg.Request) partition {
	switch req := req.(type) {
	case *kmsg.ListOffsetsRequest:
		return partition{topic: req.Topics[0].Topic, index: req.Topics[0].Partitions[0].Partition}
	case *kmsg.FetchRequest:
		return partition{topic: req.Topics[0].Topic, index: req.Topics[0].Partitions[0].Partition}
	}
	return partition{}
}

// groupsOf returns the calls that can go out as one request, in the order in which the groups must be sent.
func groupsOf(calls []*call) (groups [][]*call) {
	earliest := make(map[partition]int) // the index of the group after the partition's last one
	for _, c := range calls {
		at := partitionOf(c.req)
		n := earliest[at]
		for n < len(groups) && !canMerge(groups[n][0].req, c.req) {
			n++
		}
		if n == len(groups) {
			groups = append(groups, nil)
		}
		groups[n] = append(groups[n], c)
		earliest[at] = n + 1
	}
	return groups
}

// canMerge reports whether the requests about two partitions can go out as one.
func canMerge(a, b kmsg.Request) bool {
	if a.Key() != b.Key() || a.GetVersion() != b.GetVersion() {
		return false
	}
	if x, y := partitionOf(a), partitionOf(b); x.topic != y.topic || x.topicID != y.topicID {
		return false
	}
	switch a := a.(type) {
	case *kmsg.ListOffsetsRequest:
		return a.ReplicaID == b.(*kmsg.ListOffsetsRequest).ReplicaID
	case *kmsg.FetchRequest: // a Fetch that waits would end as soon as any partition has records
		return a.MinBytes == 0 && b.(*kmsg.FetchRequest).MinBytes == 0
	}
	return false
}

// merge returns one request for a group of calls.
func merge(group []*call) kmsg.Request {
	if len(group) == 1 {
		return group[0].req
	}
	switch first := group[0].req.(type) {
	case *kmsg.ListOffsetsRequest:
		req, topic := *first, kmsg.ListOffsetsRequestTopic{Topic: first.Topics[0].Topic}
		for _, c := range group {
			topic.Partitions = append(topic.Partitions, c.req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0])
		}
		req.Topics = []kmsg.ListOffsetsRequestTopic{topic}
		return &req
	case *kmsg.FetchRequest:
		req, topic := *first, kmsg.FetchRequestTopic{Topic: first.Topics[0].Topic}
		for _, c := range group {
			topic.Partitions = append(topic.Partitions, c.req.(*kmsg.FetchRequest).Topics[0].Partitions[0])
		}
		req.Topics, req.MaxBytes = []kmsg.FetchRequestTopic{topic}, mergedFetchBytes
		return &req
	}
	panic("kafkalog: these requests can't be merged")
}

// split gives each call its part of a response. That part has no topic if the broker has left the partition out.
// A call that gets no response has to be sent again.
func split(resp kmsg.Response, group []*call) {
	if len(group) == 1 {
		group[0].resp = resp
		return
	}
	parts := make(map[int32]kmsg.Response)
	leftOut := group[0].req.ResponseKind()
	switch resp := resp.(type) {
	case *kmsg.ListOffsetsResponse:
		for _, t := range resp.Topics {
			for i, p := range t.Partitions {
				parts[p.Partition] = &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: t.Topic, Partitions: t.Partitions[i : i+1]}}}
			}
		}
	case *kmsg.FetchResponse:
		leftOut = &kmsg.FetchResponse{ThrottleMillis: resp.ThrottleMillis} // see withinQuota
		for _, t := range resp.Topics {
			for i, p := range t.Partitions {
				parts[p.Partition] = &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Topic: t.Topic, Partitions: t.Partitions[i : i+1]}}}
			}
		}
	}
	for _, c := range group {
		c.resp = cmp.Or(parts[partitionOf(c.req).index], leftOut)
	}
	if !slices.ContainsFunc(group, hasBatch) {
		return
	}
	// A partition may have got no batch because the others have filled the response. Its reader would assume
	// that compaction has removed the records. So its request is sent again.
	for _, c := range group {
		if p := fetched(c); p != nil && !hasBatch(c) && c.req.(*kmsg.FetchRequest).Topics[0].Partitions[0].FetchOffset < p.HighWatermark {
			c.resp = nil
		}
	}
}

// fetched returns the partition in the response to a call, nil unless that is a Fetch without an error.
func fetched(c *call) *kmsg.FetchResponseTopicPartition {
	resp, ok := c.resp.(*kmsg.FetchResponse)
	if !ok || len(resp.Topics) == 0 || resp.Topics[0].Partitions[0].ErrorCode != wire.None {
		return nil
	}
	return &resp.Topics[0].Partitions[0]
}

// hasBatch reports whether a call has fetched a complete batch.
func hasBatch(c *call) bool {
	p := fetched(c)
	return p != nil && headers(p.RecordBatches, func(*wire.BatchHeader, []byte) {}) > 0
}
