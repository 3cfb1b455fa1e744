package kafkalog

import (
	"net"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/leaders"
)

// LeadersIn returns what a Metadata response says about a topic's leaders.
func LeadersIn(t *kmsg.MetadataResponseTopic) leaders.Topic {
	all := make([]leaders.Leader, len(t.Partitions))
	for i := range all {
		all[i] = leaders.Leader{ID: -1, Epoch: -1}
	}
	for _, p := range t.Partitions { // they come in any order
		if 0 <= p.Partition && int(p.Partition) < len(all) {
			all[p.Partition] = leaders.Leader{ID: p.Leader, Epoch: p.LeaderEpoch}
		}
	}
	return leaders.Topic{ID: t.TopicID, Leaders: all}
}

// BrokersIn returns the addresses in a Metadata response, by the brokers' ids.
func BrokersIn(resp *kmsg.MetadataResponse) map[int32]string {
	all := make(map[int32]string, len(resp.Brokers))
	for _, b := range resp.Brokers {
		all[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	return all
}
