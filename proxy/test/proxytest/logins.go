package proxytest

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/config/credentials"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// LoginRig is a rig whose clients must log in as alice or bob.
func LoginRig(t *testing.T) *Rig {
	t.Helper()
	path := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(path, []byte("alice:apple\nbob:banana\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := credentials.Open("LISTEN_SASL_FILE", path, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	return NewRig(t, func(c *proxy.Config) { c.Credentials = file })
}

func Handshake(version int16, mechanism string) *kmsg.SASLHandshakeRequest {
	req := kmsg.NewPtrSASLHandshakeRequest()
	req.Version, req.Mechanism = version, mechanism
	return req
}

func Authenticate(version int16, user, password string) *kmsg.SASLAuthenticateRequest {
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.Version, req.SASLAuthBytes = version, []byte("\x00"+user+"\x00"+password)
	return req
}

// Guarded starts a broker that clients log in to themselves.
func Guarded(t *testing.T, who ...kfake.Opt) *kfake.Cluster {
	t.Helper()
	broker := fake.Start(t, append(who, kfake.NumBrokers(1), kfake.SeedTopics(Partitions, Topic), kfake.EnableSASL())...)
	return broker
}

// WriteOnly lets a user write to the test's topic, and nothing else.
var WriteOnly = kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: Topic, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationWrite, Allow: true}

func Users(more ...kfake.Opt) []kfake.Opt {
	return append(more, kfake.EnableACLs(), kfake.Superuser("PLAIN", "root", "cherry"),
		kfake.User("PLAIN", "alice", "apple", WriteOnly), kfake.User("PLAIN", "bob", "banana", WriteOnly))
}

// PassingRig is a rig without a login of its own. Its clients log in to the broker. alice and
// bob may only write to one topic, and root may do everything. cut can lose the broker's
// answers.
func PassingRig(t *testing.T, change ...func(*proxy.Config)) (r *Rig, cut *Cutter) {
	t.Helper()
	broker := Guarded(t, Users()...)
	cut = NewCutter(t, broker.ListenAddrs()[0])
	r = NewRigBefore(t, broker, []string{cut.Addr}, change...)
	r.BrokerAddr = r.Addr().String()
	return r, cut
}

// As returns a client that has logged in and written something. So Oncegate has asked the broker
// what it needs to know.
func (r *Rig) As(t *testing.T, user, password string) *Client {
	t.Helper()
	c := r.Dial(t).As(user, password)
	Expect(t, user, c.Produce(ProduceRequest(9, 1, Plain(1, "x", 1)))[0].Code, 0)
	return c
}

// Offer makes a broker offer only these APIs, each with its newest version.
func Offer(broker *kfake.Cluster, keysAndVersions ...any) {
	broker.ControlKey(int16(kmsg.ApiVersions), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
		for i := 0; i < len(keysAndVersions); i += 2 {
			k := kmsg.NewApiVersionsResponseApiKey()
			k.ApiKey, k.MaxVersion = int16(keysAndVersions[i].(kmsg.Key)), int16(keysAndVersions[i+1].(int))
			resp.ApiKeys = append(resp.ApiKeys, k)
		}
		return resp, nil, true
	})
}

// ForbidReading makes the broker refuse every Fetch request, until allow is called.
func (r *Rig) ForbidReading() (allow func()) {
	var isAllowed atomic.Bool
	r.Broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		topic, part := kmsg.NewFetchResponseTopic(), kmsg.NewFetchResponseTopicPartition()
		topic.Topic, part.ErrorCode = Topic, 29
		topic.Partitions = append(topic.Partitions, part)
		resp.Topics = append(resp.Topics, topic)
		return resp, nil, !isAllowed.Load()
	})
	return func() { isAllowed.Store(true) }
}
