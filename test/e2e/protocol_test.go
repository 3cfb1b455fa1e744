package e2e

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/wait"
)

func askVersions(t *testing.T, c *raw.Conn, version int16, change func(*kmsg.ApiVersionsRequest)) *kmsg.ApiVersionsResponse {
	t.Helper()
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = version, "raw", "1"
	if change != nil {
		change(req)
	}
	return ask(t, c, req).(*kmsg.ApiVersionsResponse)
}

// Oncegate offers clients what Kafka offers: the same keys, lowest versions and features. The
// highest versions are also the same, except for those that the table limits. Every key of
// Kafka's is in the table.
func TestProtocolOffered(t *testing.T) {
	t.Parallel()
	c := newest.Get(t)
	o := startOncegate(t, c.Bootstrap(), "127.0.0.1")
	table := make(map[int16]wire.APIKey)
	for _, k := range wire.Protocol() {
		table[k.Key] = k
	}
	for version := range int16(6) {
		theirs := askVersions(t, dialRaw(t, c.Broker(1).Addr(kafka.Direct)), version, nil)
		ours := askVersions(t, o.at(t, 1), version, nil)
		if len(theirs.ApiKeys) < 50 {
			t.Fatalf("v%d: Kafka offers %d keys", version, len(theirs.ApiKeys))
		}
		for i := range theirs.ApiKeys {
			k := &theirs.ApiKeys[i]
			line, ok := table[k.ApiKey]
			switch {
			case !ok:
				t.Errorf("key %d of Kafka %s is not in the table", k.ApiKey, c.Version())
			case line.Limited:
				k.MaxVersion = min(k.MaxVersion, line.Max)
			case k.MaxVersion > line.Max:
				t.Errorf("%s is offered up to %d, known up to %d", line.Name, k.MaxVersion, line.Max)
			}
		}
		if !reflect.DeepEqual(ours.ApiKeys, theirs.ApiKeys) {
			t.Errorf("v%d: offered are\n%v\nwant\n%v", version, ours.ApiKeys, theirs.ApiKeys)
		}
		if i := slices.IndexFunc(ours.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == 0 }); i < 0 || ours.ApiKeys[i].MinVersion != 0 {
			t.Errorf("v%d: Produce is not offered from 0, as Kafka does", version)
		}
		if !reflect.DeepEqual(ours.SupportedFeatures, theirs.SupportedFeatures) || !reflect.DeepEqual(ours.FinalizedFeatures, theirs.FinalizedFeatures) {
			t.Errorf("v%d: the features are\n%v %v\nwant\n%v %v", version, ours.SupportedFeatures, ours.FinalizedFeatures, theirs.SupportedFeatures, theirs.FinalizedFeatures)
		}
		if version >= 3 && len(theirs.FinalizedFeatures) == 0 {
			t.Errorf("v%d: Kafka has no finalized features, so this proves nothing", version)
		}
	}
}

// In ApiVersions v5, a client names the cluster and the broker that it expects (KIP-1242).
// Oncegate's answers are the same as Kafka's.
func TestProtocolIdentity(t *testing.T) {
	t.Parallel()
	c := newest.Get(t)
	o := startOncegate(t, c.Bootstrap(), "127.0.0.1")
	ctx, cancel := context.WithTimeout(t.Context(), exchange)
	defer cancel()
	m, err := c.Admin().BrokerMetadata(ctx)
	if err != nil {
		t.Fatal(err)
	}
	other := "another-cluster-of-some"
	codes := make(map[int16]bool)
	for _, claimed := range []struct {
		cluster *string
		node    int32
	}{{nil, -1}, {&m.Cluster, 1}, {&m.Cluster, 2}, {&other, 1}, {&m.Cluster, -1}, {nil, 1}} {
		claim := func(req *kmsg.ApiVersionsRequest) { req.ClusterID, req.NodeID = claimed.cluster, claimed.node }
		theirs := askVersions(t, dialRaw(t, c.Broker(1).Addr(kafka.Direct)), 5, claim).ErrorCode
		ours := askVersions(t, o.at(t, 1), 5, claim).ErrorCode
		if ours != theirs {
			t.Errorf("broker 1, expected to be %d: error %d, from Kafka %d", claimed.node, ours, theirs)
		}
		codes[theirs] = true
	}
	if !codes[0] || len(codes) < 2 {
		t.Errorf("Kafka's only error codes are %v, so this proves nothing", codes)
	}
}

// Oncegate recognizes a retry in every version of Produce, whatever version the original had.
// Older versions have the topic's name, newer ones its id.
func TestProtocolProduceVersions(t *testing.T) {
	t.Parallel()
	c := newest.Get(t)
	o := startOncegate(t, c.Bootstrap(), "127.0.0.1")
	topic := newTopic(t, c)
	conn := o.at(t, c.Leader(t, topic, 0))
	metadata(t, conn, topic)
	id := topicID(t, c, topic)
	pid := newPID(t, conn)
	in := func(version int16, b *raw.Batch) raw.Answer {
		req := raw.Request(b)
		req.Version, req.Topics[0].TopicID = version, id
		return raw.AnswerOf(ask(t, conn, req))
	}
	for version := int16(wire.MinProduce); version <= wire.MaxProduce; version++ {
		b := one(topic, pid, int32(version-wire.MinProduce), fmt.Sprint(version))
		want := raw.Answer{Offset: int64(version - wire.MinProduce)}
		mustAnswer(t, fmt.Sprintf("v%d", version), in(version, b), want)
		for retry := int16(wire.MinProduce); retry <= wire.MaxProduce; retry++ {
			mustAnswer(t, fmt.Sprintf("v%d, its retry in v%d", version, retry), in(retry, b), want)
		}
	}
	const versions = wire.MaxProduce - wire.MinProduce + 1
	if end := endOffset(t, c, topic); end != versions {
		t.Errorf("the log ends at %d, want %d", end, versions)
	}
	if got := o.answered(t); got != versions*versions {
		t.Errorf("%d retries were answered, want %d", got, versions*versions)
	}
}

func topicID(t *testing.T, c *kafka.Cluster, topic string) [16]byte {
	t.Helper()
	var known kadm.TopicDetail
	wait.Until(t, "a broker knows "+topic, func() (ok bool) {
		m, err := c.Admin().Metadata(t.Context(), topic)
		known, ok = m.Topics[topic]
		return err == nil && ok && known.Err == nil
	})
	return known.ID
}

// If a client asks the wrong broker, the answer has the leader's address (KIP-951). Through
// Oncegate, it is the address of Oncegate's listener for the leader. That holds for Produce,
// Fetch and ShareFetch.
func TestProtocolNodeEndpoints(t *testing.T) {
	t.Parallel()
	c := newest.Get(t)
	o := startOncegate(t, c.Bootstrap(), "127.0.0.1")
	topic := topicName(t) // it gets one replica: a follower would serve fetches (KIP-392)
	ctx, cancel := context.WithTimeout(t.Context(), exchange)
	defer cancel()
	if _, err := c.Admin().CreateTopic(ctx, 1, 1, nil, topic); err != nil {
		t.Fatal(err)
	}
	leader := leaderOf(t, c, topic, 0)
	id := topicID(t, c, topic)
	conn := o.at(t, leader%3+1)
	metadata(t, conn, topic) // until this broker knows the topic
	pid := newPID(t, conn)
	told := func(what string, nodes map[int32]string) {
		t.Helper()
		if got, want := nodes[leader], fmt.Sprintf("127.0.0.1:%d", o.Port+1+int(leader)); got != want || len(nodes) != 1 {
			t.Errorf("%s: the answer says that the leader, broker %d, is at %v, want %s", what, leader, nodes, want)
		}
	}
	for version := int16(10); version <= wire.MaxProduce; version++ {
		req := raw.Request(one(topic, pid, 0, "a"))
		req.Version, req.Topics[0].TopicID = version, id
		nodes := make(map[int32]string)
		for _, b := range ask(t, conn, req).(*kmsg.ProduceResponse).Brokers {
			nodes[b.NodeID] = fmt.Sprintf("%s:%d", b.Host, b.Port)
		}
		told(fmt.Sprintf("Produce v%d", version), nodes)
	}
	for version := int16(16); version <= 18; version++ {
		req := kmsg.NewPtrFetchRequest()
		req.Version, req.MaxWaitMillis, req.MaxBytes, req.SessionEpoch = version, 100, 1<<20, -1
		rt := kmsg.NewFetchRequestTopic()
		rt.TopicID = id
		part := kmsg.NewFetchRequestTopicPartition()
		part.PartitionMaxBytes, part.CurrentLeaderEpoch = 1<<20, -1
		rt.Partitions = append(rt.Partitions, part)
		req.Topics = append(req.Topics, rt)
		nodes := make(map[int32]string)
		for _, b := range ask(t, conn, req).(*kmsg.FetchResponse).Brokers {
			nodes[b.NodeID] = fmt.Sprintf("%s:%d", b.Host, b.Port)
		}
		told(fmt.Sprintf("Fetch v%d", version), nodes)
	}
	for version := int16(1); version <= 2; version++ {
		req := kmsg.NewPtrShareFetchRequest()
		group, member := "share-group", fmt.Sprintf("AAAAAAAAAAAAAAAAAAAAA%d", version)
		req.Version, req.GroupID, req.MemberID, req.MaxWaitMillis, req.MaxBytes, req.MaxRecords, req.BatchSize = version, &group, &member, 100, 1<<20, 10, 10
		rt := kmsg.NewShareFetchRequestTopic()
		rt.TopicID = id
		rt.Partitions = append(rt.Partitions, kmsg.NewShareFetchRequestTopicPartition())
		req.Topics = append(req.Topics, rt)
		r := ask(t, conn, req).(*kmsg.ShareFetchResponse)
		nodes := make(map[int32]string)
		for _, b := range r.NodeEndpoints {
			nodes[b.NodeID] = fmt.Sprintf("%s:%d", b.Host, b.Port)
		}
		told(fmt.Sprintf("ShareFetch v%d (error %d)", version, r.ErrorCode), nodes)
	}
}
