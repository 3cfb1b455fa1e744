package kafkalog

import (
	"context"
	"iter"
	"slices"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
)

// mergedFetchBytes is how much of several logs is read at once.
const mergedFetchBytes = 8 * fetchBytes

// call holds the request of one reader, and the response to it.
type call struct {
	index int32
	req   kmsg.Request
	resp  kmsg.Response
	err   error
	next  func() (*call, bool) // lets the reader go on until its next request
}

// Each calls read for several partitions of r's topic, with a reader for each. The readers share r's
// connection, and their requests of the same kind are merged into one. So all partitions together need no
// more round trips than one. Only one call of read runs at a time. The partitions must differ. If the
// connection fails, Each returns its error, and all further requests of the readers fail.
func (r *Reader) Each(ctx context.Context, indexes []int32, read func(n int, r *Reader)) error {
	var waiting []*call
	resume := func(next func() (*call, bool)) {
		if c, ok := next(); ok {
			c.next = next
			waiting = append(waiting, c)
		}
	}
	for n, index := range indexes {
		next, stop := iter.Pull(func(yield func(*call) bool) {
			ask := func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
				c := &call{index: index, req: req}
				if !yield(c) {
					return nil, context.Canceled
				}
				return c.resp, c.err
			}
			read(n, &Reader{Ask: ask, Topic: r.Topic, Index: index, Versions: r.Versions})
		})
		defer stop()
		resume(next)
	}
	for len(waiting) > 0 {
		all := waiting
		group := slices.DeleteFunc(slices.Clone(all), func(c *call) bool { return c != all[0] && !canMerge(all[0].req, c.req) })
		resp, err := r.Ask(ctx, merge(group))
		if err != nil {
			return err
		}
		split(resp, group)
		waiting = nil
		for _, c := range all {
			if c.resp == nil && c.err == nil {
				waiting = append(waiting, c)
			} else {
				resume(c.next)
			}
		}
	}
	return nil
}

// canMerge reports whether the requests of two readers can go out as one.
func canMerge(a, b kmsg.Request) bool {
	if a.Key() != b.Key() || a.GetVersion() != b.GetVersion() {
		return false
	}
	switch a := a.(type) {
	case *kmsg.ListOffsetsRequest:
		return a.ReplicaID == b.(*kmsg.ListOffsetsRequest).ReplicaID
	case *kmsg.FetchRequest: // a Fetch that waits would end as soon as any partition has records
		return a.MinBytes == 0 && b.(*kmsg.FetchRequest).MinBytes == 0
	case *kmsg.DescribeProducersRequest, *kmsg.ApiVersionsRequest:
		return true
	}
	return false
}

// merge returns one request for a group of calls.
func merge(group []*call) kmsg.Request {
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
	case *kmsg.DescribeProducersRequest:
		req, topic := *first, kmsg.DescribeProducersRequestTopic{Topic: first.Topics[0].Topic}
		for _, c := range group {
			topic.Partitions = append(topic.Partitions, c.index)
		}
		req.Topics = []kmsg.DescribeProducersRequestTopic{topic}
		return &req
	}
	return group[0].req
}

// split gives each call its part of a response. A call that gets neither a response nor an error has to be
// sent again.
func split(resp kmsg.Response, group []*call) {
	parts := make(map[int32]kmsg.Response)
	switch resp := resp.(type) {
	case *kmsg.ListOffsetsResponse:
		for _, t := range resp.Topics {
			for i, p := range t.Partitions {
				parts[p.Partition] = &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: t.Topic, Partitions: t.Partitions[i : i+1]}}}
			}
		}
	case *kmsg.FetchResponse:
		for _, t := range resp.Topics {
			for i, p := range t.Partitions {
				parts[p.Partition] = &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Topic: t.Topic, Partitions: t.Partitions[i : i+1]}}}
			}
		}
	case *kmsg.DescribeProducersResponse:
		for _, t := range resp.Topics {
			for i, p := range t.Partitions {
				parts[p.Partition] = &kmsg.DescribeProducersResponse{Topics: []kmsg.DescribeProducersResponseTopic{{Topic: t.Topic, Partitions: t.Partitions[i : i+1]}}}
			}
		}
	default:
		for _, c := range group {
			parts[c.index] = resp
		}
	}
	for _, c := range group {
		c.resp = parts[c.index]
		if c.resp == nil {
			c.err = sarama.ErrIncompleteResponse
		}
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
	if !ok || resp.Topics[0].Partitions[0].ErrorCode != wire.None {
		return nil
	}
	return &resp.Topics[0].Partitions[0]
}

// hasBatch reports whether a call has fetched a complete batch.
func hasBatch(c *call) bool {
	p := fetched(c)
	return p != nil && headers(p.RecordBatches, func(*wire.BatchHeader, []byte) {}) > 0
}
