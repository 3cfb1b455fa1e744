package nonidempotent_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/upstream/sasl"
)

// writeWords returns a request with a record for each word: "key=value", "key=" for a tombstone, or
// a value without a key.
func writeWords(version int16, words string, timestamp int64) *kmsg.ProduceRequest {
	var all []kmsg.Record
	for word := range strings.FieldsSeq(words) {
		r := kmsg.Record{Value: []byte(word)}
		if key, value, ok := strings.Cut(word, "="); ok {
			if r.Key, r.Value = []byte(key), []byte(value); value == "" {
				r.Value = nil
			}
		}
		all = append(all, r)
	}
	header := batches.Plain()
	header.FirstTimestamp, header.MaxTimestamp = timestamp, timestamp
	req := ProduceRequest(version, 1, Batch{})
	req.Topics[0].Partitions[0].Records = batches.Of(header, all...)
	return req
}

// setTopic changes a setting of the test's topic.
func setTopic(c *Client, name, value string) {
	c.T.Helper()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: Topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}}
	Expect(c.T, name, c.Ask(req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode, 0)
}

// giveUpOn sends a request, and closes the connection before the broker stores it. If lose is set,
// Oncegate gets no answer either.
func giveUpOn(r *Rig, t *testing.T, c *Client, req *kmsg.ProduceRequest, lose bool) {
	t.Helper()
	giveUpAfter(r, t, c, 0, req, lose)
}

// giveUpAfter is giveUpOn for a client that waits first.
func giveUpAfter(r *Rig, t *testing.T, c *Client, patience time.Duration, req *kmsg.ProduceRequest, lose bool) {
	t.Helper()
	sessions := func() int { return r.Sum(func(*Session) int { return 1 }) }
	release, open := make(chan struct{}), r.OpenCopies()
	held := r.HoldProduce(release)
	c.Send(req)
	<-held
	time.Sleep(patience)
	all, client := sessions(), stamp.Place{Client: r.SessionOf(t, c).Client().Digest()}
	c.Conn.Close()
	Eventually(t, "its client may send it again", func() bool { return r.OpenCopies() == open+1 })
	if lose {
		r.BreakUpstreams(0)
	}
	goesOn := make(chan struct{})
	r.Broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.DropControl()
		close(goesOn)
		return nil, nil, false
	})
	close(release)
	<-goesOn
	r.Broker.TopicInfo(Topic) // the broker does one thing at a time, so it has the batch by now
	Eventually(t, "the session has ended", func() bool { return sessions() < all })
	Eventually(t, "its copy is noted", func() bool { return r.Receipts.PendingChange(client) == nil })
}

// A client gets no answer for k=on. Somebody else writes to the broker itself. Then k=on comes again,
// with the same timestamp.
func TestCompactedTopicEndsWithTheLastValue(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"stored", "unknown", "restart", "emulate"} {
		for _, c := range []struct {
			policy, other string
			offset        int64 // of the second k=on
		}{
			{"compact", "k=off", 2}, {"compact,delete", "k=off", 2}, {"compact", "k=", 2},
			{"compact", "j=off k=on", 0}, {"delete", "k=off", 0},
		} {
			t.Run(fmt.Sprint(way, c), func(t *testing.T) {
				t.Parallel()
				broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, Topic))
				Expect(t, "broker", err, nil)
				t.Cleanup(broker.Close)
				var change []func(*proxy.Config)
				if way == "emulate" {
					change = append(change, WithoutIdempotence)
				}
				r := NewJournaled(t, broker, t.TempDir(), change...)
				direct, on := r.Direct(t), writeWords(9, "k=on", Recent)
				setTopic(direct, "cleanup.policy", c.policy)
				giveUpOn(r.Rig, t, r.Dial(t), on, way == "unknown")
				Eventually(t, "k=on is stored", func() bool { return direct.End(0) == 1 })
				Expect(t, c.other, direct.Produce(writeWords(9, c.other, Recent)), []Answer{{0, 0, 1}})
				if way == "restart" {
					r = r.Kill(t)
				}
				end := max(direct.End(0), c.offset+1)
				Expect(t, "k=on again", r.Dial(t).Produce(on), []Answer{{0, 0, c.offset}})
				Expect(t, "log end", direct.End(0), end)
			})
		}
	}
}

// The topic becomes compacted after Oncegate has asked for its policy. Compaction then removes one of
// the copy's records.
func TestTopicBecomesCompacted(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	direct := r.Direct(t)
	giveUpOn(r, t, r.Dial(t), writeWords(9, "a=1 b=1 c=1", Recent), false)
	direct.Produce(writeWords(9, "a=2 b=2", Recent))
	direct.Produce(writeWords(9, "x=1", Recent))
	c := r.Dial(t)
	Expect(t, "before", c.Produce(writeWords(9, "a=1", Recent)), []Answer{{0, 0, 0}})
	setTopic(direct, "cleanup.policy", "compact")
	r.Broker.Compact()
	Expect(t, "removed", c.Produce(writeWords(9, "b=1", Recent)), []Answer{{0, 0, 6}})
	Expect(t, "kept", c.Produce(writeWords(9, "c=1", Recent)), []Answer{{0, 0, 2}})
}

// The same with each set of rights, of Oncegate's login and of the client's own.
func TestCompactedTopicWithFewRights(t *testing.T) {
	t.Parallel()
	const ask, read = kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationRead
	for _, own := range []bool{false, true} {
		for _, c := range []struct {
			may           []kmsg.ACLOperation
			policy, other string
			offset        int64
			remedy        string
		}{
			{[]kmsg.ACLOperation{ask, read}, "compact", "k=off", 2, ""},
			{[]kmsg.ACLOperation{ask}, "delete", "k=off", 0, ""},
			{[]kmsg.ACLOperation{ask}, "compact", "k=off", 2, "READ"},
			{[]kmsg.ACLOperation{ask}, "compact", "", 0, "READ"},
			{[]kmsg.ACLOperation{read}, "compact", "k=off", 2, "DESCRIBE_CONFIGS"},
			{[]kmsg.ACLOperation{read}, "compact", "j=off", 0, "DESCRIBE_CONFIGS"},
			{nil, "compact", "k=off", 0, "DESCRIBE_CONFIGS and READ"},
		} {
			t.Run(fmt.Sprint("own login=", own, c), func(t *testing.T) {
				t.Parallel()
				acls := []kfake.ACL{WriteOnly}
				for _, op := range c.may {
					one := WriteOnly
					one.Operation = op
					acls = append(acls, one)
				}
				broker := Guarded(t, kfake.EnableACLs(), kfake.Superuser("PLAIN", "root", "cherry"), kfake.User("PLAIN", "alice", "apple", acls...))
				login := sasl.Config{Mechanism: sasl.Plain, User: "alice", Password: sasl.FixedSecret("apple")}
				if own {
					login = sasl.Config{}
				}
				r := NewRigAs(t, login, broker, broker.ListenAddrs())
				r.BrokerAddr = r.Addr().String()
				dial := func() *Client {
					c := r.Dial(t)
					if own {
						first := writeWords(9, "x=1", Recent)
						first.Topics[0].Partitions[0].Partition = 1
						c.As("alice", "apple").Produce(first)
					}
					return c
				}
				root, on := r.Direct(t).As("root", "cherry"), writeWords(9, "k=on", Recent)
				setTopic(root, "cleanup.policy", c.policy)
				giveUpOn(r, t, dial(), on, false)
				if c.other != "" {
					Expect(t, c.other, root.Produce(writeWords(9, c.other, Recent)), []Answer{{0, 0, 1}})
				}
				Expect(t, "k=on again", dial().Produce(on), []Answer{{0, 0, c.offset}})
				var remedies []string
				for _, n := range r.Common.Notices.All() {
					if strings.Contains(n.Kind.Text, "compacted") && n.Kind != notice.CompactedIsStamped {
						step, _, _ := strings.Cut(n.Advice(), " (docs/")
						remedies = append(remedies, strings.TrimSuffix(strings.TrimPrefix(step, "give the user "), " on the topic"))
					}
				}
				Expect(t, "remedies", strings.Join(remedies, ";"), c.remedy)
			})
		}
	}
}

// The leader can't show its log just now. The client has to send again, and nothing is stored twice.
func TestCompactedTopicCannotBeReadForNow(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	direct, on := r.Direct(t), writeWords(9, "k=on", Recent)
	setTopic(direct, "cleanup.policy", "compact")
	giveUpOn(r, t, r.Dial(t), on, false)
	r.Broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: Topic, Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: wire.NotLeaderOrFollower}}}}
		return resp, nil, true
	})
	c := r.Dial(t)
	Expect(t, "first", c.Produce(on), []Answer{{0, wire.NotLeaderOrFollower, -1}})
	Expect(t, "second", c.Produce(on), []Answer{{0, 0, 0}})
	Expect(t, "log end", direct.End(0), 1)
}
