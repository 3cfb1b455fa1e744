package kafkalog

import (
	"context"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Arguments of Offset.
const (
	Newest     = -1 // instead of a time
	Oldest     = -2
	AsConsumer = -1 // instead of a replica
	AsReplica  = 0
)

// firstLocal asks for the first record that is not only in remote storage (KIP-405).
const (
	firstLocal     = -4 // instead of a time
	withFirstLocal = 8  // the version of ListOffsets
)

// NewListOffsets returns a request without partitions. AddToListOffsets adds them.
func NewListOffsets(replica int32) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = 1, replica // Kafka 0.10.1
	return req
}

// AddToListOffsets asks for the same offset in several partitions. Calls for one topic should follow each other.
func AddToListOffsets(req *kmsg.ListOffsetsRequest, topic string, at int64, indexes ...int32) {
	if at == firstLocal {
		req.Version = withFirstLocal
	}
	if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != topic {
		req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic})
	}
	last := &req.Topics[len(req.Topics)-1]
	for _, index := range indexes {
		part := kmsg.NewListOffsetsRequestTopicPartition()
		part.Partition, part.Timestamp = index, at
		last.Partitions = append(last.Partitions, part)
	}
}

// ListOffsetsRequest returns a request for the same offset in several partitions. See Reader.Offset.
func ListOffsetsRequest(topic string, replica int32, at int64, indexes ...int32) *kmsg.ListOffsetsRequest {
	req := NewListOffsets(replica)
	AddToListOffsets(req, topic, at, indexes...)
	return req
}

// Offset returns the offset of the first record with a timestamp >= at, −1 if there is none. With Newest,
// it returns the high watermark to a consumer, and the log end offset to a replica.
func (r *Reader) Offset(ctx context.Context, replica int32, at int64) (int64, error) {
	return r.offsetIn(r.Ask(ctx, ListOffsetsRequest(r.Topic, replica, at, r.Index)))
}

// ListOffsets is Reader.Offset for several partitions of one leader. It returns the answer for each that the response has.
func ListOffsets(ctx context.Context, r *Reader, replica int32, at int64, indexes []int32) (map[int32]Answer, error) {
	return OffsetsIn(r.Ask(ctx, ListOffsetsRequest(r.Topic, replica, at, indexes...)))
}

// OffsetsIn returns the answers in the result of a ListOffsets request about one topic.
func OffsetsIn(resp kmsg.Response, err error) (map[int32]Answer, error) {
	if err != nil {
		return nil, err
	}
	answers := make(map[int32]Answer)
	for _, topic := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range topic.Partitions {
			answers[p.Partition] = Answer{p.ErrorCode, p.Offset}
		}
	}
	return answers, nil
}

// offsetIn returns the offset in the result of a ListOffsets request.
func (r *Reader) offsetIn(resp kmsg.Response, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	problem := sarama.ErrIncompleteResponse
	if topics := resp.(*kmsg.ListOffsetsResponse).Topics; len(topics) == 1 && len(topics[0].Partitions) == 1 {
		p := &topics[0].Partitions[0]
		if p.ErrorCode == 0 {
			return p.Offset, nil
		}
		problem = sarama.KError(p.ErrorCode)
	}
	return 0, fmt.Errorf("can't get the offset of %s/%d: %w", r.Topic, r.Index, problem)
}

// OffsetSince returns the offset of the first record with a timestamp not before since, or the end
// of the log if there is none.
func (r *Reader) OffsetSince(ctx context.Context, since time.Time) (int64, error) {
	// Ask for the end first, since a batch may be stored between the two requests.
	end, err := r.Offset(ctx, AsConsumer, Newest)
	if err != nil {
		return 0, err
	}
	offset, err := r.Offset(ctx, AsConsumer, max(0, since.UnixMilli()))
	if err == nil && offset < 0 {
		offset = end
	}
	return offset, err
}

// Start returns the log start offset. WRITE on the topic is enough for this.
func (r *Reader) Start(ctx context.Context) (int64, error) {
	return r.Offset(ctx, AsConsumer, Oldest)
}
