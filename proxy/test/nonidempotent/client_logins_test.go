package proxy

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/endpoint"
	"github.com/oncegate/oncegate/test/fake"
)

// writeOnly lets a user write to the test's topic, and nothing else.
var writeOnly = kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: testTopic, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationWrite, Allow: true}

func users(more ...kfake.Opt) []kfake.Opt {
	return append(more, kfake.EnableACLs(), kfake.Superuser("PLAIN", "root", "cherry"),
		kfake.User("PLAIN", "alice", "apple", writeOnly), kfake.User("PLAIN", "bob", "banana", writeOnly))
}

// passingRig is a rig without a login of its own. Its clients log in to the broker. alice and
// bob may only write to one topic, and root may do everything. cut can lose the broker's
// answers.
func passingRig(t *testing.T, change ...func(*Config)) (r *rig, cut *cutter) {
	t.Helper()
	broker := guarded(t, users()...)
	cut = newCutter(t, broker.ListenAddrs()[0])
	r = newRigBefore(t, broker, []string{cut.addr}, change...)
	r.addr = r.Addr().String()
	return r, cut
}

// as returns a client that has logged in and written something. So Oncegate has asked the broker
// what it needs to know.
func (r *rig) as(t *testing.T, user, password string) *testClient {
	t.Helper()
	c := r.dial(t).as(user, password)
	expect(t, user, c.produce(produceRequest(9, 1, plain(1, "x", 1)))[0].code, 0)
	return c
}

// The broker's answer is lost, and with it the connection that only the client can log in to.
// The client's retry is stored once. That is also so if the broker has closed another connection
// before.
func TestLostAnswerOfClientsOwnLogin(t *testing.T) {
	t.Parallel()
	for _, other := range []string{"", "alice", "bob"} {
		for _, idempotent := range []bool{false, true} {
			t.Run(fmt.Sprintf("closed before=%s, idempotent=%v", other, idempotent), func(t *testing.T) {
				r, cut := passingRig(t)
				lose := func(c *testClient, b testBatch) {
					cut.nextAnswers(1)
					c.send(produceRequest(9, 1, b))
					c.mustBeClosed()
				}
				c := r.as(t, "alice", "apple")
				original, retry, equal := plain(0, "ab", 2), plain(0, "ab", 3), plain(0, "ab", 3)
				if idempotent {
					original = testBatch{pid: c.producerID(), values: "ab"}
					retry, equal = original, original
					equal.first = 2
				}
				if other != "" {
					lose(r.as(t, other, map[string]string{"alice": "apple", "bob": "banana"}[other]), plain(2, "z", 1))
				}
				lose(c, original)
				c = r.dial(t).as("alice", "apple")
				expect(t, "retry", c.produce(produceRequest(9, 1, retry)), []answerOf{{0, 0, 0}})
				expect(t, "an equal message", c.produce(produceRequest(9, 1, equal)), []answerOf{{0, 0, 2}})
				expect(t, "log end", c.end(0), 4)
				expect(t, "unprotected", r.Stats().Unprotected.Load(), 0)
			})
		}
	}
}

// A retry may be grouped differently. If it holds only a part of a batch that nobody knows to be
// stored, Oncegate has to read the log with the client's rights. alice may not read it, so her
// retry is stored again. Nothing is ever lost.
func TestRegroupedRetryOfClientsOwnLogin(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		user, password, again string
		end                   int64
	}{{"alice", "apple", "abc", 3}, {"alice", "apple", "a", 3}, {"root", "cherry", "a", 2}} {
		r, cut := passingRig(t)
		client := r.as(t, c.user, c.password)
		cut.nextAnswers(1)
		client.send(produceRequest(9, 1, plain(0, "ab", 2)))
		client.mustBeClosed()
		client = r.as(t, c.user, c.password)
		expect(t, c.again, client.produce(produceRequest(9, 1, plain(0, c.again, 2)))[0].code, 0)
		expect(t, fmt.Sprintf("log end after %s by %s", c.again, c.user), client.end(0), c.end)
	}
}

// Two users may have the same client id and address. The records of one are not a retry of the
// other's.
func TestUsersOfTheBrokerAreToldApart(t *testing.T) {
	t.Parallel()
	r, _ := passingRig(t)
	req := produceRequest(9, 1, plain(0, "ab", 7))
	r.hangUp(t, r.as(t, "alice", "apple"), plain(0, "ab", 7))
	expect(t, "bob, the same records", r.dial(t).as("bob", "banana").produce(req), []answerOf{{0, 0, 2}})
	expect(t, "alice's retry", r.dial(t).as("alice", "apple").produce(req), []answerOf{{0, 0, 0}})
}

// The topic was deleted and created again. The new one lacks the records, so they are stored.
func TestRetryToANewTopicOfClientsOwnLogin(t *testing.T) {
	t.Parallel()
	r, _ := passingRig(t)
	r.hangUp(t, r.as(t, "alice", "apple"), plain(0, "ab", 7))
	root := r.dial(t).as("root", "cherry")
	remove := kmsg.NewPtrDeleteTopicsRequest()
	remove.TopicNames = []string{testTopic}
	expect(t, "delete", root.ask(remove).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode, 0)
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: testTopic, NumPartitions: testPartitions, ReplicationFactor: 1}}
	expect(t, "create", root.ask(create).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, 0)
	expect(t, "retry", r.dial(t).as("alice", "apple").produce(produceRequest(9, 1, plain(0, "ab", 7)))[0].code, 0)
	expect(t, "log end", root.end(0), 2)
}

// A client loses its rights while a retry is due. It gets the same error as from the broker, over
// an old connection and over a new one.
func TestRetryWithoutRights(t *testing.T) {
	t.Parallel()
	r, _ := passingRig(t)
	old := r.as(t, "alice", "apple")
	r.hangUp(t, r.as(t, "alice", "apple"), plain(0, "ab", 7))
	remove := kmsg.NewPtrDeleteACLsRequest()
	remove.Version = 1
	all, alice := kmsg.NewDeleteACLsRequestFilter(), "User:alice"
	all.ResourceType, all.ResourcePatternType, all.Operation, all.PermissionType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny, kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	all.Principal = &alice
	remove.Filters = append(remove.Filters, all)
	r.dial(t).as("root", "cherry").ask(remove)
	for _, c := range []*testClient{old, r.dial(t).as("alice", "apple")} {
		expect(t, "retry", c.produce(produceRequest(9, 1, plain(0, "ab", 7)))[0].code, wire.TopicAuthorizationFailed)
	}
}

// A client names the topic by its id. Oncegate has just been started, and has never seen that id.
func TestUnknownTopicIDOfClientsOwnLogin(t *testing.T) {
	t.Parallel()
	r, _ := passingRig(t)
	req := produceRequest(13, 1, plain(0, "ab", 1))
	req.Topics[0].TopicID = r.broker.TopicInfo(testTopic).TopicID
	expect(t, "first", r.dial(t).as("alice", "apple").produce(req), []answerOf{{0, 0, 0}})
	expect(t, "unprotected", r.Stats().Unprotected.Load(), 0)
	missing := produceRequest(13, 1, plain(0, "ab", 1))
	missing.Topics[0].TopicID[0]++
	expect(t, "a missing topic", r.dial(t).as("alice", "apple").produce(missing)[0].code, dedup.CodeUnknownTopicID)
}

// Connections that come and go share a producer id, since each one takes memory in the brokers.
// Another user gets another one. So does everybody after the cluster was replaced: the new one
// gives out the same ids again.
func TestProducerIDsOfClientsOwnLogins(t *testing.T) {
	t.Parallel()
	port := freePort(t)
	start := func() *kfake.Cluster { return guarded(t, users(kfake.Ports(port), kfake.ClusterID("same"))...) }
	broker := start()
	r := newRigBefore(t, broker, broker.ListenAddrs())
	r.addr = r.Addr().String()
	asked := 0
	count := func() {
		broker.ControlKey(int16(kmsg.InitProducerID), func(kmsg.Request) (kmsg.Response, error, bool) {
			broker.KeepControl()
			asked++
			return nil, nil, false
		})
	}
	produce := func(user, password, value string) {
		c := r.dial(t).as(user, password)
		expect(t, user, c.produce(produceRequest(9, 1, plain(0, value, 1)))[0].code, 0)
		c.conn.Close()
		eventually(t, "the session ends", func() bool { return r.Stats().Connections.Load() == 0 })
	}
	count()
	for range 5 {
		produce("alice", "apple", "a")
	}
	expect(t, "ids for alice", asked, 1)
	produce("bob", "banana", "b")
	expect(t, "ids for both", asked, 2)
	broker.Close()
	broker, asked = start(), 0
	count()
	produce("bob", "banana", "b") // with the id that alice had
	produce("alice", "apple", "a")
	expect(t, "ids of the new cluster", asked, 2)
	expect(t, "log end", r.dial(t).as("alice", "apple").end(0), 2)
}

// Some brokers give out no producer ids, or only to some users. The batches then pass as they
// came. The broker is asked only once in each session, and the log tells it once.
func TestBrokersWithoutProducerIDs(t *testing.T) {
	t.Parallel()
	never := errors.New("the broker does not know this request")
	for name, prepare := range map[string]func(*kfake.Cluster){
		"the user may not": func(broker *kfake.Cluster) {
			broker.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
				resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
				resp.ErrorCode = wire.ClusterAuthorizationFailed
				return resp, nil, true
			})
		},
		"the request is unknown": func(broker *kfake.Cluster) { offer(broker, kmsg.Metadata, 13) },
		"there are no topic ids": func(broker *kfake.Cluster) { offer(broker, kmsg.Metadata, 9, kmsg.InitProducerID, 1) },
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := passingRig(t)
			prepare(r.broker)
			for i := range 2 {
				c := r.dial(t).as("alice", "apple")
				for j := range 2 {
					expect(t, "stored", c.produce(produceRequest(9, 1, plain(0, "a", 1))), []answerOf{{0, 0, int64(2*i + j)}})
					if i == 0 && j == 0 {
						r.broker.ControlKey(int16(kmsg.InitProducerID), func(kmsg.Request) (kmsg.Response, error, bool) { return nil, never, true })
					}
				}
				if name == "the user may not" {
					break // another session would ask again
				}
			}
			if n := r.Stats().Unprotected.Load(); n < 2 || r.Stats().Stamped.Load() > 0 {
				t.Errorf("%d batches are unprotected, %d stamped", n, r.Stats().Stamped.Load())
			}
			expect(t, "state", r.stateOf(t).Promise, Nothing)
			expect(t, "messages", r.logs.FilterMessageSnippet("forwarded without protection").Len(), 1)
		})
	}
}

// A broker offers InitProducerId, but closes the connection when it comes. Its clients must not
// connect again for ever.
func TestBrokerThatClosesAtInitProducerID(t *testing.T) {
	t.Parallel()
	r, _ := passingRig(t)
	r.broker.ControlKey(int16(kmsg.InitProducerID), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		return nil, errors.New("the broker closes the connection"), true
	})
	for range endpoint.MuteAfter {
		c := r.dial(t).as("alice", "apple")
		c.send(produceRequest(9, 1, plain(0, "a", 1)))
		c.mustBeClosed()
		eventually(t, "the session ends", func() bool { return r.Stats().Connections.Load() == 0 })
	}
	for i := range int64(2) {
		expect(t, "answer", r.dial(t).as("alice", "apple").produce(produceRequest(9, 1, plain(0, "a", 1))), []answerOf{{0, 0, i}})
	}
	r.logged(t, "forwarded without protection")
}

// offer makes a broker offer only these APIs, each with its newest version.
func offer(broker *kfake.Cluster, keysAndVersions ...any) {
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

// A broker gives a user a producer id, but refuses its batches because of it. The client would
// take that error for final. Its retry passes as it came.
func TestRefusedStampOfClientsOwnLogin(t *testing.T) {
	t.Parallel()
	r, _ := passingRig(t)
	c := r.as(t, "alice", "apple")
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		return refusal(req, wire.ClusterAuthorizationFailed), nil, true
	})
	expect(t, "refused", c.produce(produceRequest(9, 1, plain(0, "a", 1)))[0].code, wire.NotEnoughReplicas)
	expect(t, "retry", c.produce(produceRequest(9, 1, plain(0, "a", 1))), []answerOf{{0, 0, 0}})
	expect(t, "unprotected", r.Stats().Unprotected.Load(), 1)
}

// A client has several requests in flight, so that one producer id isn't enough, and the broker
// gives no second one. The client gets no error.
func TestNoSecondProducerID(t *testing.T) {
	t.Parallel()
	r, _ := passingRig(t)
	c := r.as(t, "alice", "apple")
	r.broker.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		resp.ErrorCode = wire.ClusterAuthorizationFailed
		return resp, nil, true
	})
	release := make(chan struct{})
	held := r.holdProduce(release)
	req, first := produceRequest(9, 1, plain(0, "a", 1)), c.next+1
	for range 4 {
		c.send(req)
	}
	<-held
	close(release)
	for i := range int32(4) {
		expect(t, "answer", answersOf(c.receive(req, first+i)), []answerOf{{0, 0, int64(i)}})
	}
}

// The broker waits for its first producer ids after a start. The client only waits a little, and
// its retry is still stored once.
func TestProducerIDsThatComeLater(t *testing.T) {
	t.Parallel()
	for _, why := range []error{kerr.CoordinatorLoadInProgress, kerr.RequestTimedOut} {
		r, cut := passingRig(t)
		c := r.as(t, "alice", "apple")
		cut.nextAnswers(1)
		c.send(produceRequest(9, 1, plain(0, "a", 1)))
		c.mustBeClosed()
		r.broker.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
			resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
			resp.ErrorCode = why.(*kerr.Error).Code
			return resp, nil, true
		})
		expect(t, why.Error(), r.dial(t).as("alice", "apple").produce(produceRequest(9, 1, plain(0, "a", 1))), []answerOf{{0, 0, 0}})
		expect(t, "unprotected", r.Stats().Unprotected.Load(), 0)
	}
}

// A client that has not logged in yet may name a user of any length. Oncegate keeps only a part.
func TestLongUser(t *testing.T) {
	t.Parallel()
	r, _ := passingRig(t)
	c := r.dial(t)
	c.ask(handshake(1, "PLAIN"))
	nobody := digestOf("", "test")
	release := make(chan struct{})
	r.broker.ControlKey(int16(kmsg.SASLAuthenticate), func(kmsg.Request) (kmsg.Response, error, bool) {
		fake.Hold(r.broker, release)
		return nil, nil, false
	})
	c.send(authenticate(2, strings.Repeat("alice", 50_000), "apple"))
	c.send(kmsg.NewPtrApiVersionsRequest())
	kept := 0
	eventually(t, "the user is known", func() bool {
		kept = r.sum(func(s *session) int {
			if s.Client().Digest() == nobody {
				return 0
			}
			return len(s.Client().User)
		})
		return kept > 100
	})
	if close(release); kept > 1000 {
		t.Errorf("%d bytes are kept", kept)
	}
	c.mustBeClosed()
}
