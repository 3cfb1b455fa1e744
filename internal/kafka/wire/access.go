package wire

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ForClients reports whether clients need an API to produce, to consume, or to ask for metadata and settings.
// Frameworks read settings at their start. All other APIs administer the cluster, or are used only between brokers.
func ForClients(key int16) bool {
	switch kmsg.Key(key) {
	case kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.GetTelemetrySubscriptions, kmsg.PushTelemetry,
		kmsg.Metadata, kmsg.DescribeCluster, kmsg.DescribeTopicPartitions, kmsg.DescribeConfigs, kmsg.FindCoordinator,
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

// OfferOnly removes all other APIs from an ApiVersions response.
func OfferOnly(version int16, frame []byte, isOffered func(key int16) bool) ([]byte, error) {
	return changeOffer(version, frame, func(r *kmsg.ApiVersionsResponse) {
		r.ApiKeys = slices.DeleteFunc(r.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return !isOffered(k.ApiKey) })
	})
}
