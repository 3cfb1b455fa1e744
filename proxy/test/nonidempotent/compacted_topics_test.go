package proxy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/batches"
	"github.com/oncegate/oncegate/upstream"
)

// writeWords returns a request with a record for each word: "key=value", "key=" for a tombstone, or
// a value without a key.
func writeWords(version int16, words string, timestamp int64) *kmsg.ProduceRequest {
	var all []kmsg.Record
	for _, word := range strings.Fields(words) {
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
	req := produceRequest(version, 1, testBatch{})
	req.Topics[0].Partitions[0].Records = batches.Of(header, all...)
	return req
}

// setTopic changes a setting of the test's topic.
func (c *testClient) setTopic(name, value string) {
	c.t.Helper()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: testTopic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}}
	expect(c.t, name, c.ask(req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode, 0)
}

// giveUpOn sends a request, and closes the connection before the broker stores it. If lose is set,
// Oncegate gets no answer either.
func (r *rig) giveUpOn(t *testing.T, c *testClient, req *kmsg.ProduceRequest, lose bool) {
	t.Helper()
	sessions := func() int { return r.sum(func(*session) int { return 1 }) }
	release, open := make(chan struct{}), r.OpenCopies()
	held := r.holdProduce(release)
	c.send(req)
	<-held
	all, client := sessions(), stamp.Place{Client: r.sessionOf(t, c).Client().Digest()}
	c.conn.Close()
	eventually(t, "its client may send it again", func() bool { return r.OpenCopies() == open+1 })
	if lose {
		r.breakUpstreams(0)
	}
	goesOn := make(chan struct{})
	r.broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.DropControl()
		close(goesOn)
		return nil, nil, false
	})
	close(release)
	<-goesOn
	r.broker.TopicInfo(testTopic) // the broker does one thing at a time, so it has the batch by now
	eventually(t, "the session has ended", func() bool { return sessions() < all })
	eventually(t, "its copy is noted", func() bool { return r.receipts.Unsettled(client) == nil })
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
				broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, testTopic))
				expect(t, "broker", err, nil)
				t.Cleanup(broker.Close)
				var change []func(*Config)
				if way == "emulate" {
					change = append(change, withoutIdempotence)
				}
				r := newJournaled(t, broker, t.TempDir(), change...)
				direct, on := r.direct(t), writeWords(9, "k=on", recent)
				direct.setTopic("cleanup.policy", c.policy)
				r.giveUpOn(t, r.dial(t), on, way == "unknown")
				eventually(t, "k=on is stored", func() bool { return direct.end(0) == 1 })
				expect(t, c.other, direct.produce(writeWords(9, c.other, recent)), []answerOf{{0, 0, 1}})
				if way == "restart" {
					r = r.kill(t)
				}
				end := max(direct.end(0), c.offset+1)
				expect(t, "k=on again", r.dial(t).produce(on), []answerOf{{0, 0, c.offset}})
				expect(t, "log end", direct.end(0), end)
			})
		}
	}
}

// The topic becomes compacted after Oncegate has asked for its policy. Compaction then removes one of
// the copy's records.
func TestTopicBecomesCompacted(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	direct := r.direct(t)
	r.giveUpOn(t, r.dial(t), writeWords(9, "a=1 b=1 c=1", recent), false)
	direct.produce(writeWords(9, "a=2 b=2", recent))
	direct.produce(writeWords(9, "x=1", recent))
	c := r.dial(t)
	expect(t, "before", c.produce(writeWords(9, "a=1", recent)), []answerOf{{0, 0, 0}})
	direct.setTopic("cleanup.policy", "compact")
	r.broker.Compact()
	expect(t, "removed", c.produce(writeWords(9, "b=1", recent)), []answerOf{{0, 0, 6}})
	expect(t, "kept", c.produce(writeWords(9, "c=1", recent)), []answerOf{{0, 0, 2}})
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
				acls := []kfake.ACL{writeOnly}
				for _, op := range c.may {
					one := writeOnly
					one.Operation = op
					acls = append(acls, one)
				}
				broker := guarded(t, kfake.EnableACLs(), kfake.Superuser("PLAIN", "root", "cherry"), kfake.User("PLAIN", "alice", "apple", acls...))
				login := upstream.SASL{Mechanism: upstream.Plain, User: "alice", Password: upstream.FixedSecret("apple")}
				if own {
					login = upstream.SASL{}
				}
				r := newRigAs(t, login, broker, broker.ListenAddrs())
				r.addr = r.Addr().String()
				dial := func() *testClient {
					c := r.dial(t)
					if own {
						first := writeWords(9, "x=1", recent)
						first.Topics[0].Partitions[0].Partition = 1
						c.as("alice", "apple").produce(first)
					}
					return c
				}
				root, on := r.direct(t).as("root", "cherry"), writeWords(9, "k=on", recent)
				root.setTopic("cleanup.policy", c.policy)
				r.giveUpOn(t, dial(), on, false)
				if c.other != "" {
					expect(t, c.other, root.produce(writeWords(9, c.other, recent)), []answerOf{{0, 0, 1}})
				}
				expect(t, "k=on again", dial().produce(on), []answerOf{{0, 0, c.offset}})
				var remedies []string
				for _, n := range r.common.Notices.All() {
					if strings.Contains(n.What, "compacted") {
						remedies = append(remedies, strings.TrimSuffix(strings.TrimPrefix(n.Remedy, "give the user "), " on the topic"))
					}
				}
				expect(t, "remedies", strings.Join(remedies, ";"), c.remedy)
			})
		}
	}
}

// The leader can't show its log just now. The client has to send again, and nothing is stored twice.
func TestCompactedTopicCannotBeReadForNow(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	direct, on := r.direct(t), writeWords(9, "k=on", recent)
	direct.setTopic("cleanup.policy", "compact")
	r.giveUpOn(t, r.dial(t), on, false)
	r.broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: testTopic, Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: wire.NotLeaderOrFollower}}}}
		return resp, nil, true
	})
	c := r.dial(t)
	expect(t, "first", c.produce(on), []answerOf{{0, wire.NotLeaderOrFollower, -1}})
	expect(t, "second", c.produce(on), []answerOf{{0, 0, 0}})
	expect(t, "log end", direct.end(0), 1)
}
