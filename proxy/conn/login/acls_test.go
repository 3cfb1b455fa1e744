package login_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/upstream/sasl"
)

// ownRig is a rig whose proxy logs in to the broker as a superuser.
func ownRig(t *testing.T, change ...func(*proxy.Config)) *Rig {
	t.Helper()
	return ownRigAs(t, kfake.Superuser("PLAIN", "oncegate", "secret"), change...)
}

func ownRigAs(t *testing.T, user kfake.Opt, change ...func(*proxy.Config)) *Rig {
	t.Helper()
	broker := NewBroker(t, kfake.EnableSASL(), kfake.EnableACLs(), user)
	as := sasl.Config{Mechanism: sasl.Plain, User: "oncegate", Password: sasl.FixedSecret("secret")}
	return NewRigAs(t, as, broker, broker.ListenAddrs(), change...)
}

// offers reports whether the answer to ApiVersions lists an api.
func offers(c *Client, key kmsg.Key) bool {
	c.T.Helper()
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version = 2
	for _, k := range c.Ask(req).(*kmsg.ApiVersionsResponse).ApiKeys {
		if k.ApiKey == int16(key) {
			return true
		}
	}
	return false
}

// Clients can't use all of Oncegate's rights: they may produce, consume, and ask for metadata and settings. Other requests
// are offered all the same, so that they are sent, and the log can name the remedy.
func TestClientsDoNotAdminister(t *testing.T) {
	t.Parallel()
	r := ownRig(t)
	c := r.Dial(t)
	Expect(t, "CreateTopics is offered", offers(c, kmsg.CreateTopics), true)
	Expect(t, "Fetch is offered", offers(c, kmsg.Fetch), true)
	created := c.Ask(CreateTopic("new")).(*kmsg.CreateTopicsResponse).Topics
	Expect(t, "topics", len(created), 1)
	Expect(t, "creating a topic", created[0].ErrorCode, 29)
	remove := kmsg.NewPtrDeleteTopicsRequest()
	remove.Version, remove.TopicNames = 3, []string{Topic}
	Expect(t, "deleting a topic", c.Ask(remove).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode, 29)
	acls := kmsg.NewPtrDescribeACLsRequest()
	acls.Version = 1
	Expect(t, "ACLs", c.Ask(acls).(*kmsg.DescribeACLsResponse).ErrorCode, 31)
	Expect(t, "produce", c.Produce(ProduceRequest(9, -1, Batch{PID: c.ProducerID(), Count: 1})), []Answer{{0, 0, 0}})
	r.Logged(t, "add CreateTopics to LISTEN_ADMIN_REQUESTS")

	groups := kmsg.NewPtrDescribeGroupsRequest()
	groups.Groups = []string{"shop"}
	Expect(t, "describing a group", c.Ask(groups).(*kmsg.DescribeGroupsResponse).Groups[0].ErrorCode, 30)
	r.Logged(t, "add DescribeGroups to LISTEN_ADMIN_REQUESTS")

	scram := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	c.Send(scram)
	c.MustBeClosed()
	r.Logged(t, "add AlterUserSCRAMCredentials to")
}

// LISTEN_ADMIN_REQUESTS allows the requests that it names, and no others.
func TestNamedRequestsAreAllowed(t *testing.T) {
	t.Parallel()
	c := ownRig(t, func(c *proxy.Config) { c.AdminRequests = []int16{int16(kmsg.CreateTopics)} }).Dial(t)
	Expect(t, "CreateTopics is offered", offers(c, kmsg.CreateTopics), true)
	Expect(t, "creating a topic", c.Ask(CreateTopic("new")).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, 0)
	remove := kmsg.NewPtrDeleteTopicsRequest()
	remove.Version, remove.TopicNames = 3, []string{"new"}
	Expect(t, "deleting it", c.Ask(remove).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode, 29)
}

// Frameworks read the settings of topics and brokers at their start.
func TestClientsReadSettings(t *testing.T) {
	t.Parallel()
	c := ownRig(t).Dial(t)
	Expect(t, "DescribeConfigs is offered", offers(c, kmsg.DescribeConfigs), true)
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Version = 2
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: Topic}}
	got := c.Ask(req).(*kmsg.DescribeConfigsResponse).Resources[0]
	Expect(t, "the error", got.ErrorCode, 0)
	Expect(t, "there are settings", len(got.Configs) > 0, true)
}

// Each request that Oncegate knows is offered. If it is forbidden, it never reaches the broker, and the log names the remedy.
func TestEachForbiddenRequestNamesItsRemedy(t *testing.T) {
	t.Parallel()
	const future = kmsg.Key(999)
	r := ownRig(t)
	offered := []any{future, 0}
	var forbidden []kmsg.Key
	for _, k := range wire.Protocol() {
		offered = append(offered, kmsg.Key(k.Key), int(k.Max))
		if !wire.ForClients(k.Key) {
			forbidden = append(forbidden, kmsg.Key(k.Key))
			r.Broker.ControlKey(k.Key, func(kmsg.Request) (kmsg.Response, error, bool) {
				t.Errorf("%s has reached the broker", k.Name)
				return nil, nil, false
			})
		}
	}
	Offer(r.Broker, offered...)
	Expect(t, "an unknown request is offered", offers(r.Dial(t), future), false)
	for _, key := range forbidden {
		c := r.Dial(t)
		Expect(t, key.Name()+" is offered", offers(c, key), true)
		req := key.Request()
		req.SetVersion(req.MaxVersion())
		c.Send(req)
		r.Logged(t, "add "+key.Name()+" to LISTEN_ADMIN_REQUESTS")
		c.Conn.Close()
	}
}

// If Oncegate has no credentials, it has no rights that clients could misuse.
func TestClientsAdministerWithoutCredentials(t *testing.T) {
	t.Parallel()
	c := NewRig(t).Dial(t)
	Expect(t, "CreateTopics is offered", offers(c, kmsg.CreateTopics), true)
	Expect(t, "creating a topic", c.Ask(CreateTopic("new")).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, 0)
}

// The ACLs that docs/security.md names are sufficient.
func TestSmallestACLs(t *testing.T) {
	t.Parallel()
	may := func(do kmsg.ACLOperation) kfake.ACL {
		return kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: Topic, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: do, Allow: true}
	}
	for name, acls := range map[string][]kfake.ACL{
		"WRITE":          {may(kmsg.ACLOperationWrite)},
		"WRITE and READ": {may(kmsg.ACLOperationWrite), may(kmsg.ACLOperationRead)},
	} {
		t.Run(name, func(t *testing.T) {
			r := ownRigAs(t, kfake.User("PLAIN", "oncegate", "secret", acls...))
			c := r.Dial(t)
			Expect(t, "with a producer id", c.Produce(ProduceRequest(9, -1, Batch{PID: c.ProducerID(), Count: 1})), []Answer{{0, 0, 0}})
			Expect(t, "without", c.Produce(ProduceRequest(9, -1, Plain(0, "a", 1))), []Answer{{0, 0, 1}})
			Expect(t, "stamped", r.Stats().Stamped.Load(), 1)
		})
	}
}
