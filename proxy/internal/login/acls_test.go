package proxy

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/upstream"
)

// ownRig is a rig whose proxy logs in to the broker as a superuser.
func ownRig(t *testing.T, change ...func(*Config)) *rig {
	t.Helper()
	return ownRigAs(t, kfake.Superuser("PLAIN", "oncegate", "secret"), change...)
}

func ownRigAs(t *testing.T, user kfake.Opt, change ...func(*Config)) *rig {
	t.Helper()
	broker := newBroker(t, kfake.EnableSASL(), kfake.EnableACLs(), user)
	as := upstream.SASL{Mechanism: upstream.Plain, User: "oncegate", Password: upstream.FixedSecret("secret")}
	return newRigAs(t, as, broker, broker.ListenAddrs(), change...)
}

func createTopic(name string) *kmsg.CreateTopicsRequest {
	req := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 1, 1
	req.Version, req.Topics, req.TimeoutMillis = 5, append(req.Topics, topic), 1000
	return req
}

// offers reports whether the answer to ApiVersions lists an api.
func (c *testClient) offers(key kmsg.Key) bool {
	c.t.Helper()
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version = 2
	for _, k := range c.ask(req).(*kmsg.ApiVersionsResponse).ApiKeys {
		if k.ApiKey == int16(key) {
			return true
		}
	}
	return false
}

// Clients can't use all of Oncegate's rights: they may produce, consume and ask for metadata.
func TestClientsDoNotAdminister(t *testing.T) {
	t.Parallel()
	r := ownRig(t)
	c := r.dial(t)
	expect(t, "CreateTopics is offered", c.offers(kmsg.CreateTopics), false)
	expect(t, "Fetch is offered", c.offers(kmsg.Fetch), true)
	created := c.ask(createTopic("new")).(*kmsg.CreateTopicsResponse).Topics
	expect(t, "topics", len(created), 1)
	expect(t, "creating a topic", created[0].ErrorCode, 29)
	remove := kmsg.NewPtrDeleteTopicsRequest()
	remove.Version, remove.TopicNames = 3, []string{testTopic}
	expect(t, "deleting a topic", c.ask(remove).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode, 29)
	acls := kmsg.NewPtrDescribeACLsRequest()
	acls.Version = 1
	expect(t, "ACLs", c.ask(acls).(*kmsg.DescribeACLsResponse).ErrorCode, 31)
	expect(t, "produce", c.produce(produceRequest(9, -1, testBatch{pid: c.producerID(), count: 1})), []answerOf{{0, 0, 0}})
	r.logged(t, "add CreateTopics to LISTEN_ADMIN_REQUESTS")

	scram := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	c.send(scram)
	c.mustBeClosed()
	r.logged(t, "add AlterUserSCRAMCredentials to")
}

// LISTEN_ADMIN_REQUESTS allows the requests that it names, and no others.
func TestNamedRequestsAreAllowed(t *testing.T) {
	t.Parallel()
	c := ownRig(t, func(c *Config) { c.AdminRequests = []int16{int16(kmsg.CreateTopics)} }).dial(t)
	expect(t, "CreateTopics is offered", c.offers(kmsg.CreateTopics), true)
	expect(t, "DeleteTopics is offered", c.offers(kmsg.DeleteTopics), false)
	expect(t, "creating a topic", c.ask(createTopic("new")).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, 0)
}

// If Oncegate has no credentials, it has no rights that clients could misuse.
func TestClientsAdministerWithoutCredentials(t *testing.T) {
	t.Parallel()
	c := newRig(t).dial(t)
	expect(t, "CreateTopics is offered", c.offers(kmsg.CreateTopics), true)
	expect(t, "creating a topic", c.ask(createTopic("new")).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, 0)
}

// The ACLs that docs/security.md names are sufficient.
func TestSmallestACLs(t *testing.T) {
	t.Parallel()
	may := func(do kmsg.ACLOperation) kfake.ACL {
		return kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: testTopic, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: do, Allow: true}
	}
	for name, acls := range map[string][]kfake.ACL{
		"WRITE":          {may(kmsg.ACLOperationWrite)},
		"WRITE and READ": {may(kmsg.ACLOperationWrite), may(kmsg.ACLOperationRead)},
	} {
		t.Run(name, func(t *testing.T) {
			r := ownRigAs(t, kfake.User("PLAIN", "oncegate", "secret", acls...))
			c := r.dial(t)
			expect(t, "with a producer id", c.produce(produceRequest(9, -1, testBatch{pid: c.producerID(), count: 1})), []answerOf{{0, 0, 0}})
			expect(t, "without", c.produce(produceRequest(9, -1, plain(0, "a", 1))), []answerOf{{0, 0, 1}})
			expect(t, "stamped", r.Stats().Stamped.Load(), 1)
		})
	}
}
