package wire

import "github.com/twmb/franz-go/pkg/kmsg"

// IsRepeatable reports whether a request can be sent twice without harm. Then Oncegate can
// repair a broken upstream connection, and the client need not notice.
func IsRepeatable(key int16) bool {
	switch kmsg.Key(key) {
	case kmsg.Metadata, kmsg.ApiVersions, kmsg.FindCoordinator, kmsg.DescribeCluster, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch:
		return true
	}
	return false
}

// WaitsForOthers reports whether a broker answers a request only when other clients have acted. That
// can take minutes, and clients simply ask again if their connection ends.
func WaitsForOthers(key int16) bool {
	switch kmsg.Key(key) {
	case kmsg.Fetch, kmsg.ShareFetch, kmsg.JoinGroup, kmsg.SyncGroup:
		return true
	}
	return false
}

// IsAskedAgain reports whether a request may go without a response, since its client simply sends it again.
func IsAskedAgain(key int16) bool {
	switch kmsg.Key(key) {
	case kmsg.Heartbeat, kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat, kmsg.OffsetFetch:
		return true
	}
	return IsRepeatable(key)
}

// AnyBrokerAnswers reports whether it does not matter which broker gets a request.
func AnyBrokerAnswers(key int16) bool {
	return kmsg.Key(key) == kmsg.Metadata || kmsg.Key(key) == kmsg.ApiVersions
}
