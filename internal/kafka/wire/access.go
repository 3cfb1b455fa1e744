package wire

import (
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ForClients reports whether clients need an API to produce, to consume, or to ask for
// metadata. All other APIs administer the cluster, or are used only between brokers.
func ForClients(key int16) bool {
	switch kmsg.Key(key) {
	case kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.GetTelemetrySubscriptions, kmsg.PushTelemetry,
		kmsg.Metadata, kmsg.DescribeCluster, kmsg.DescribeTopicPartitions, kmsg.FindCoordinator,
		kmsg.Produce, kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit, kmsg.EndTxn,
		kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch, kmsg.OffsetCommit, kmsg.OffsetFetch,
		kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.LeaveGroup, kmsg.ConsumerGroupHeartbeat,
		kmsg.ShareGroupHeartbeat, kmsg.ShareFetch, kmsg.ShareAcknowledge,
		kmsg.StreamsGroupHeartbeat, kmsg.StreamsGroupTopologyDescriptionUpdate:
		return true
	}
	return false
}

// KeyNamed returns the key of the API with that name, ignoring case. The names are those
// in [Protocol].
func KeyNamed(name string) (key int16, ok bool) {
	for key := range apis {
		if apis[key].known && strings.EqualFold(kmsg.NameForKey(int16(key)), name) {
			return int16(key), true
		}
	}
	return 0, false
}

// Refusal returns the response that a broker gives if the client lacks the rights for a
// request. body is the request without its header. Refusal returns nil for requests whose
// response would have to name other things than topics.
func Refusal(key, version int16, body []byte, why string) kmsg.Response {
	if !known(key, version) {
		return nil
	}
	req := kmsg.RequestForKey(key)
	req.SetVersion(version)
	if req.ReadFrom(body) != nil {
		return nil
	}
	switch r := req.ResponseKind().(type) {
	case *kmsg.CreateTopicsResponse:
		for _, requested := range req.(*kmsg.CreateTopicsRequest).Topics {
			topic := kmsg.NewCreateTopicsResponseTopic()
			topic.Topic, topic.ErrorCode, topic.ErrorMessage = requested.Topic, TopicAuthorizationFailed, &why
			r.Topics = append(r.Topics, topic)
		}
		return r
	case *kmsg.DeleteTopicsResponse:
		refuse := func(name *string, id [16]byte) {
			topic := kmsg.NewDeleteTopicsResponseTopic()
			topic.Topic, topic.TopicID, topic.ErrorCode, topic.ErrorMessage = name, id, TopicAuthorizationFailed, &why
			r.Topics = append(r.Topics, topic)
		}
		for _, name := range req.(*kmsg.DeleteTopicsRequest).TopicNames {
			refuse(&name, [16]byte{})
		}
		for _, requested := range req.(*kmsg.DeleteTopicsRequest).Topics {
			refuse(requested.Topic, requested.TopicID)
		}
		return r
	default:
		code := reflect.ValueOf(r).Elem().FieldByName("ErrorCode")
		if !code.IsValid() {
			return nil
		}
		code.SetInt(int64(ClusterAuthorizationFailed))
		return r
	}
}

// OfferOnly removes the APIs that clients may not use from an ApiVersions response.
func OfferOnly(version int16, frame []byte, may func(key int16) bool) ([]byte, error) {
	return changeOffer(version, frame, func(r *kmsg.ApiVersionsResponse) {
		r.ApiKeys = slices.DeleteFunc(r.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return !may(k.ApiKey) })
	})
}
