package nonidempotent_test

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/conn/endpoint"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// The broker's answer is lost, and with it the connection that only the client can log in to.
// The client's retry is stored once. That is also so if the broker has closed another connection
// before.
func TestLostAnswerOfClientsOwnLogin(t *testing.T) {
	t.Parallel()
	for _, other := range []string{"", "alice", "bob"} {
		for _, idempotent := range []bool{false, true} {
			t.Run(fmt.Sprintf("closed before=%s, idempotent=%v", other, idempotent), func(t *testing.T) {
				r, cut := PassingRig(t)
				lose := func(c *Client, b Batch) {
					cut.NextAnswers(1)
					c.Send(ProduceRequest(9, 1, b))
					c.MustBeClosed()
				}
				c := r.As(t, "alice", "apple")
				original, retry, equal := Plain(0, "ab", 2), Plain(0, "ab", 3), Plain(0, "ab", 3)
				if idempotent {
					original = Batch{PID: c.ProducerID(), Values: "ab"}
					retry, equal = original, original
					equal.First = 2
				}
				if other != "" {
					lose(r.As(t, other, map[string]string{"alice": "apple", "bob": "banana"}[other]), Plain(2, "z", 1))
				}
				lose(c, original)
				c = r.Dial(t).As("alice", "apple")
				Expect(t, "retry", c.Produce(ProduceRequest(9, 1, retry)), []Answer{{0, 0, 0}})
				Expect(t, "an equal message", c.Produce(ProduceRequest(9, 1, equal)), []Answer{{0, 0, 2}})
				Expect(t, "log end", c.End(0), 4)
				Expect(t, "unprotected", r.Stats().Unprotected.Load(), 0)
			})
		}
	}
}

// A retry may be grouped differently. If it holds only a part of a batch that nobody knows to be
// stored, that batch is sent again first. That needs no right to read the log, which alice lacks.
func TestRegroupedRetryOfClientsOwnLogin(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		user, password, again string
		end                   int64
	}{{"alice", "apple", "abc", 3}, {"alice", "apple", "a", 2}, {"root", "cherry", "a", 2}} {
		r, cut := PassingRig(t)
		client := r.As(t, c.user, c.password)
		cut.NextAnswers(1)
		client.Send(ProduceRequest(9, 1, Plain(0, "ab", 2)))
		client.MustBeClosed()
		client = r.As(t, c.user, c.password)
		Expect(t, c.again, client.Produce(ProduceRequest(9, 1, Plain(0, c.again, 2)))[0].Code, 0)
		Expect(t, fmt.Sprintf("log end after %s by %s", c.again, c.user), client.End(0), c.end)
	}
}

// Two users may have the same client id and address. The records of one are not a retry of the
// other's.
func TestUsersOfTheBrokerAreToldApart(t *testing.T) {
	t.Parallel()
	r, _ := PassingRig(t)
	req := ProduceRequest(9, 1, Plain(0, "ab", 7))
	r.HangUp(t, r.As(t, "alice", "apple"), Plain(0, "ab", 7))
	Expect(t, "bob, the same records", r.Dial(t).As("bob", "banana").Produce(req), []Answer{{0, 0, 2}})
	Expect(t, "alice's retry", r.Dial(t).As("alice", "apple").Produce(req), []Answer{{0, 0, 0}})
}

// The topic was deleted and created again. The new one lacks the records, so they are stored.
func TestRetryToANewTopicOfClientsOwnLogin(t *testing.T) {
	t.Parallel()
	r, _ := PassingRig(t)
	r.HangUp(t, r.As(t, "alice", "apple"), Plain(0, "ab", 7))
	root := r.Dial(t).As("root", "cherry")
	remakeTopic(t, root)
	Expect(t, "retry", r.Dial(t).As("alice", "apple").Produce(ProduceRequest(9, 1, Plain(0, "ab", 7)))[0].Code, 0)
	Expect(t, "log end", root.End(0), 2)
}

// Kafka answers NOT_LEADER_OR_FOLLOWER while it deletes a topic, so the batch is in doubt. The retry comes over the same
// connection, and the new topic stores it once.
func TestBatchInDoubtOfADeletedTopic(t *testing.T) {
	t.Parallel()
	r, _ := PassingRig(t)
	alice, root := r.As(t, "alice", "apple"), r.Direct(t).As("root", "cherry")
	req := ProduceRequest(9, 1, Plain(0, "ab", 7))
	r.LoseNextAppend()
	Expect(t, "first attempt", alice.Produce(req)[0].Code, wire.NotLeaderOrFollower)
	remakeTopic(t, root)
	Expect(t, "retry", alice.Produce(req), []Answer{{0, 0, 0}})
	Expect(t, "log end", root.End(0), 2)
}

// A former leader's error leaves a value in doubt, and the client sends a newer one before it retries. As with Kafka alone,
// the old value is stored once.
func TestValueInDoubtWaitsForItsRetry(t *testing.T) {
	t.Parallel()
	r, _ := PassingRig(t)
	alice := r.As(t, "alice", "apple")
	older, newer := Valued{Words: "a=1"}.Request(9, -1), Valued{Words: "a=2"}.Request(9, -1)
	r.LoseNextAppend()
	Expect(t, "first attempt", alice.Produce(older)[0].Code, wire.NotLeaderOrFollower)
	Expect(t, "newer value", alice.Produce(newer), []Answer{{0, 0, 0}})
	Expect(t, "retry", alice.Produce(older), []Answer{{0, 0, 1}})
}

// The same holds for the parts of a joined batch, if the client may read.
func TestJoinedBatchInDoubtWaitsForItsRetries(t *testing.T) {
	t.Parallel()
	r, _ := PassingRig(t)
	c := r.As(t, "root", "cherry")
	request := func(words string) *kmsg.ProduceRequest { return Valued{Words: words}.Request(9, -1) }
	all := []*kmsg.ProduceRequest{request("a=1"), request("a=2"), request("a=3")}
	var produces atomic.Int32
	release := make(chan struct{})
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if produces.Add(1) == 1 { // a first batch goes alone, so the others are joined
			fake.Hold(r.Broker, release)
			return nil, nil, false
		}
		return LostAppend(req), nil, true
	})
	c.SendAtOnce(all)
	queued := func(s *Session) int { return s.Counts().Queued }
	Eventually(t, "all have arrived", func() bool { return produces.Load() == 1 && r.Sum(queued) == len(all) })
	close(release)
	for i, code := range []int16{0, wire.NotLeaderOrFollower, wire.NotLeaderOrFollower} {
		Expect(t, "first attempt", AnswersOf(c.Receive(all[i], c.Next-2+int32(i)))[0].Code, code)
	}
	for i, req := range []*kmsg.ProduceRequest{request("a=4"), all[1], all[2]} {
		Expect(t, "a newer value, and the retries", c.Produce(req), []Answer{{0, 0, int64(1 + i)}})
	}
}

func remakeTopic(t *testing.T, root *Client) {
	t.Helper()
	remove := kmsg.NewPtrDeleteTopicsRequest()
	remove.TopicNames = []string{Topic}
	Expect(t, "delete", root.Ask(remove).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode, 0)
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: Topic, NumPartitions: Partitions, ReplicationFactor: 1}}
	Expect(t, "create", root.Ask(create).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, 0)
}

// A client loses its rights while a retry is due. It gets the same error as from the broker, over
// an old connection and over a new one.
func TestRetryWithoutRights(t *testing.T) {
	t.Parallel()
	r, _ := PassingRig(t)
	old := r.As(t, "alice", "apple")
	r.HangUp(t, r.As(t, "alice", "apple"), Plain(0, "ab", 7))
	remove := kmsg.NewPtrDeleteACLsRequest()
	remove.Version = 1
	all, alice := kmsg.NewDeleteACLsRequestFilter(), "User:alice"
	all.ResourceType, all.ResourcePatternType, all.Operation, all.PermissionType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny, kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	all.Principal = &alice
	remove.Filters = append(remove.Filters, all)
	r.Dial(t).As("root", "cherry").Ask(remove)
	for _, c := range []*Client{old, r.Dial(t).As("alice", "apple")} {
		Expect(t, "retry", c.Produce(ProduceRequest(9, 1, Plain(0, "ab", 7)))[0].Code, wire.TopicAuthorizationFailed)
	}
}

// A client names the topic by its id. Oncegate has just been started, and has never seen that id.
func TestUnknownTopicIDOfClientsOwnLogin(t *testing.T) {
	t.Parallel()
	r, _ := PassingRig(t)
	req := ProduceRequest(13, 1, Plain(0, "ab", 1))
	req.Topics[0].TopicID = r.Broker.TopicInfo(Topic).TopicID
	Expect(t, "first", r.Dial(t).As("alice", "apple").Produce(req), []Answer{{0, 0, 0}})
	Expect(t, "unprotected", r.Stats().Unprotected.Load(), 0)
	missing := ProduceRequest(13, 1, Plain(0, "ab", 1))
	missing.Topics[0].TopicID[0]++
	Expect(t, "a missing topic", r.Dial(t).As("alice", "apple").Produce(missing)[0].Code, dedup.CodeUnknownTopicID)
}

// Connections that come and go share a producer id, since each one takes memory in the brokers.
// Another user gets another one. So does everybody after the cluster was replaced: the new one
// gives out the same ids again.
func TestProducerIDsOfClientsOwnLogins(t *testing.T) {
	t.Parallel()
	port := FreePort(t)
	start := func() *kfake.Cluster { return Guarded(t, Users(kfake.Ports(port), kfake.ClusterID("same"))...) }
	broker := start()
	r := NewRigBefore(t, broker, broker.ListenAddrs())
	r.BrokerAddr = r.Addr().String()
	asked := 0
	count := func() {
		broker.ControlKey(int16(kmsg.InitProducerID), func(kmsg.Request) (kmsg.Response, error, bool) {
			broker.KeepControl()
			asked++
			return nil, nil, false
		})
	}
	produce := func(user, password, value string) {
		c := r.Dial(t).As(user, password)
		Expect(t, user, c.Produce(ProduceRequest(9, 1, Plain(0, value, 1)))[0].Code, 0)
		c.Conn.Close()
		Eventually(t, "the session ends", func() bool { return r.Stats().Connections.Load() == 0 })
	}
	count()
	for range 5 {
		produce("alice", "apple", "a")
	}
	Expect(t, "ids for alice", asked, 1)
	produce("bob", "banana", "b")
	Expect(t, "ids for both", asked, 2)
	broker.Close()
	broker, asked = start(), 0
	count()
	produce("bob", "banana", "b") // with the id that alice had
	produce("alice", "apple", "a")
	Expect(t, "ids of the new cluster", asked, 2)
	Expect(t, "log end", r.Dial(t).As("alice", "apple").End(0), 2)
}

// A new connection's first batch waits for one round trip, not two. The broker holds back its response about the topic
// until it has the request for a producer id.
func TestProducerIDIsAskedForWithTheTopic(t *testing.T) {
	t.Parallel()
	broker := Guarded(t, Users()...)
	var isWriting atomic.Bool
	addr := tap.Before(t, broker.ListenAddrs()[0], func(client, server net.Conn) {
		var held []byte
		tap.EachRequest(func(x *tap.Exchange) {
			switch {
			case x.Key == kmsg.Metadata && isWriting.Load():
				held = x.Forward()
			case x.Key == kmsg.InitProducerID && held != nil:
				x.Answer(held)
				fallthrough
			default:
				x.Pass()
			}
		})(client, server)
	})
	r := NewRigBefore(t, broker, []string{addr})
	c := r.Dial(t).As("alice", "apple")
	isWriting.Store(true)
	Expect(t, "first batch", c.Produce(ProduceRequest(9, 1, Plain(0, "a", 1))), []Answer{{0, 0, 0}})
	Expect(t, "stamped", r.Stats().Stamped.Load(), 1)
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
		"the request is unknown": func(broker *kfake.Cluster) { Offer(broker, kmsg.Metadata, 13) },
		"there are no topic ids": func(broker *kfake.Cluster) { Offer(broker, kmsg.Metadata, 9, kmsg.InitProducerID, 1) },
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := PassingRig(t)
			prepare(r.Broker)
			for i := range 2 {
				c := r.Dial(t).As("alice", "apple")
				for j := range 2 {
					Expect(t, "stored", c.Produce(ProduceRequest(9, 1, Plain(0, "a", 1))), []Answer{{0, 0, int64(2*i + j)}})
					if i == 0 && j == 0 {
						r.Broker.ControlKey(int16(kmsg.InitProducerID), func(kmsg.Request) (kmsg.Response, error, bool) { return nil, never, true })
					}
				}
				if name == "the user may not" {
					break // another session would ask again
				}
			}
			if n := r.Stats().Unprotected.Load(); n < 2 || r.Stats().Stamped.Load() > 0 {
				t.Errorf("%d batches are unprotected, %d stamped", n, r.Stats().Stamped.Load())
			}
			Expect(t, "state", r.StateOf(t).Promise, proxy.Nothing)
			Expect(t, "messages", r.Logs.FilterMessageSnippet("forwarded without protection").Len(), 1)
		})
	}
}

// A broker offers InitProducerId, but closes the connection when it comes. Its clients must not
// connect again for ever.
func TestBrokerThatClosesAtInitProducerID(t *testing.T) {
	t.Parallel()
	r, _ := PassingRig(t)
	r.Broker.ControlKey(int16(kmsg.InitProducerID), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		return nil, errors.New("the broker closes the connection"), true
	})
	// The first InitProducerId follows a Metadata request without a wait. If the connection's end overtakes that response,
	// it is not counted, since nothing shows which request has caused it.
	closed := 0
	for ; closed < 20; closed++ {
		c := r.Dial(t).As("alice", "apple")
		c.Send(ProduceRequest(9, 1, Plain(0, "a", 1)))
		if _, err := tap.ReadFrame(c.Conn); err == nil {
			break
		}
		Eventually(t, "the session ends", func() bool { return r.Stats().Connections.Load() == 0 })
	}
	Expect(t, "the broker is tried often enough", closed >= endpoint.BreakerThreshold, true)
	Expect(t, "the next answer", r.Dial(t).As("alice", "apple").Produce(ProduceRequest(9, 1, Plain(0, "a", 1))), []Answer{{0, 0, 1}})
	r.Logged(t, "forwarded without protection")
}

// A broker gives a user a producer id, but refuses its batches because of it. The client would
// take that error for final. So the batch goes again as it came, and so do the next ones.
func TestRefusedStampOfClientsOwnLogin(t *testing.T) {
	t.Parallel()
	r, _ := PassingRig(t)
	c := r.As(t, "alice", "apple")
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		return Refusal(req, wire.ClusterAuthorizationFailed), nil, true
	})
	Expect(t, "the refused batch", c.Produce(ProduceRequest(9, 1, Plain(0, "a", 1))), []Answer{{0, 0, 0}})
	Expect(t, "the next one", c.Produce(ProduceRequest(9, 1, Plain(0, "b", 1))), []Answer{{0, 0, 1}})
	Expect(t, "unprotected", r.Stats().Unprotected.Load(), 1)
}

// A client has several requests in flight, so that one producer id isn't enough, and the broker
// gives no second one. The client gets no error.
func TestNoSecondProducerID(t *testing.T) {
	t.Parallel()
	r, _ := PassingRig(t)
	c := r.As(t, "alice", "apple")
	r.Broker.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		resp.ErrorCode = wire.ClusterAuthorizationFailed
		return resp, nil, true
	})
	release := make(chan struct{})
	held := r.HoldProduce(release)
	req, first := ProduceRequest(9, 1, Plain(0, "a", 1)), c.Next+1
	for range 4 {
		c.Send(req)
	}
	<-held
	close(release)
	for i := range int32(4) {
		Expect(t, "answer", AnswersOf(c.Receive(req, first+i)), []Answer{{0, 0, int64(i)}})
	}
}

// The broker waits for its first producer ids after a start. The client only waits a little, and
// its retry is still stored once.
func TestProducerIDsThatComeLater(t *testing.T) {
	t.Parallel()
	for _, why := range []error{kerr.CoordinatorLoadInProgress, kerr.RequestTimedOut} {
		r, cut := PassingRig(t)
		c := r.As(t, "alice", "apple")
		cut.NextAnswers(1)
		c.Send(ProduceRequest(9, 1, Plain(0, "a", 1)))
		c.MustBeClosed()
		r.Broker.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
			resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
			resp.ErrorCode = why.(*kerr.Error).Code
			return resp, nil, true
		})
		Expect(t, why.Error(), r.Dial(t).As("alice", "apple").Produce(ProduceRequest(9, 1, Plain(0, "a", 1))), []Answer{{0, 0, 0}})
		Expect(t, "unprotected", r.Stats().Unprotected.Load(), 0)
	}
}

// A client that has not logged in yet may name a user of any length. Oncegate keeps only a part.
func TestLongUser(t *testing.T) {
	t.Parallel()
	r, _ := PassingRig(t)
	c := r.Dial(t)
	c.Ask(Handshake(1, "PLAIN"))
	nobody := DigestOf("", "test")
	release := make(chan struct{})
	r.Broker.ControlKey(int16(kmsg.SASLAuthenticate), func(kmsg.Request) (kmsg.Response, error, bool) {
		fake.Hold(r.Broker, release)
		return nil, nil, false
	})
	c.Send(Authenticate(2, strings.Repeat("alice", 50_000), "apple"))
	c.Send(kmsg.NewPtrApiVersionsRequest())
	kept := 0
	Eventually(t, "the user is known", func() bool {
		kept = r.Sum(func(s *Session) int {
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
	c.MustBeClosed()
}
