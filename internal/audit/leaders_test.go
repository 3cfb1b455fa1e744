package audit_test

import (
	"net"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/test/kit/audited"
)

// answerOffsets returns a response with one offset for each partition.
func answerOffsets(req *kmsg.ListOffsetsRequest, offset int64, code int16) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
	resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: offset, ErrorCode: code}}}}
	return resp
}

// A broker has lost the controller. It still names itself as the leader, and its log is empty.
func TestAFormerLeaderIsNotBelieved(t *testing.T) {
	cluster, writer := audited.Cluster(t, kfake.NumBrokers(3))
	audited.CreateTopic(t, writer, "t", 1, nil)
	former := cluster.LeaderFor("t", 0)
	if err := cluster.MoveTopicPartition("t", 0, (former+1)%3); err != nil {
		t.Fatal(err)
	}
	writer = audited.Client(t, cluster)
	audited.Produce(t, writer, &kgo.Record{Topic: "t", Value: []byte("x")})
	ask := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}
	stale, err := ask.RequestWith(audited.Context(t), writer)
	if err != nil {
		t.Fatal(err)
	}
	stale.Topics[0].Partitions[0].Leader = former
	stale.Topics[0].Partitions[0].LeaderEpoch--
	cluster.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		if cluster.CurrentNode() != former {
			return nil, nil, false
		}
		switch req := req.(type) {
		case *kmsg.MetadataRequest:
			resp := *stale
			resp.Version = req.Version
			return &resp, nil, true
		case *kmsg.ListOffsetsRequest:
			return answerOffsets(req, 0, 0), nil, true
		}
		return nil, nil, false
	})
	for _, b := range stale.Brokers {
		client := audited.Client(t, cluster, kgo.SeedBrokers(net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))))
		if all := audited.ReadAll(t, audited.Open(t, client, "t", audit.Selection{})); len(all) != 1 {
			t.Errorf("from broker %d, %d records were read", b.NodeID, len(all))
		}
	}
}

// The leader has two records, and its replicas have one.
func TestReadingToTheLogsEnd(t *testing.T) {
	for name, codeForReplicas := range map[string]int16{"Kafka 4.4": 0, "Kafka 4.5": 29, "a service that refuses the question": 42} {
		cluster, client := audited.Cluster(t)
		audited.CreateTopic(t, client, "t", 1, nil)
		audited.Produce(t, client, &kgo.Record{Topic: "t", Value: []byte("x")}, &kgo.Record{Topic: "t", Value: []byte("y")})
		cluster.ControlKey(int16(kmsg.ListOffsets), func(r kmsg.Request) (kmsg.Response, error, bool) {
			cluster.KeepControl()
			switch req := r.(*kmsg.ListOffsetsRequest); {
			case req.Topics[0].Partitions[0].Timestamp != -1:
				return nil, nil, false
			case req.ReplicaID >= 0:
				return answerOffsets(req, 2, codeForReplicas), nil, true
			default:
				return answerOffsets(req, 1, 0), nil, true
			}
		})
		if all := audited.ReadAll(t, audited.Open(t, client, "t", audit.Selection{})); len(all) != 1 {
			t.Errorf("%s: %d records are below the high watermark", name, len(all))
		}
		topic := audited.Open(t, client, "t", audit.Selection{ToLogEnd: true})
		if all := audited.ReadAll(t, topic); len(all) != 2 || !topic.AwaitsReplicas() {
			t.Errorf("%s: %d records were read", name, len(all))
		}
	}
}

func TestAnEmptyCleanupPolicyIsKnown(t *testing.T) {
	_, client := audited.Cluster(t)
	audited.CreateTopic(t, client, "t", 1, map[string]*string{"cleanup.policy": new(string)})
	if got := audited.Open(t, client, "t", audit.Selection{}).Cleanup; got != "none" {
		t.Errorf("it is %q", got)
	}
}
