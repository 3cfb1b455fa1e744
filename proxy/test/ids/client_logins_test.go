package ids_test

import (
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// An id counts for all users. The control has no rule.
func TestIDsOfOwnLogins(t *testing.T) {
	t.Parallel()
	send := func(r loginsRig) {
		Expect(r.t, "first", r.write("writer", Lettered(0, "ab")), Answer{0, 0, 0})
		Expect(r.t, "another user", r.write("both", Lettered(1, "bc")).Code, 0)
		c := r.login("writer")
		byID := ProduceRequest(13, -1, Idempotent{PID: c.ProducerID()}.Batch(0, "ad"))
		byID.Topics[0].TopicID = r.Broker.TopicInfo(Topic).TopicID
		Expect(r.t, "an idempotent producer", c.Produce(byID)[0].Code, 0)
		Expect(r.t, "all known", r.write("writer", Lettered(0, "b")).Code, 0)
	}
	control := newLoginsRig(t, func(c *proxy.Config) { c.IDs = idtable.Config{} })
	send(control)
	control.holds("abadb", "bc", 0)
	inEachStore(t, func(t *testing.T, start func(*testing.T) loginsRig) {
		r := start(t)
		send(r)
		r.holds("abd", "c", 0)
		Expect(t, "records without a look at their keys", r.Stats().WithoutID.Load(), 0)
	})
}

// Nobody knows what became of the batch "ab". What a retry can find out depends on its user, and on the
// broker that has the batch's partition. Nothing is ever lost, and what may be stored twice is counted.
func TestPendingSlotsOfOwnLogins(t *testing.T) {
	t.Parallel()
	const here, follower, elsewhere = 0, 1, 2
	inEachStore(t, func(t *testing.T, start func(*testing.T) loginsRig) {
		for name, c := range map[string]struct {
			user      string
			where     int
			retry     Batch
			stored    [2]string // the partitions if the batch was stored
			failed    [2]string // and if it was not
			unchecked [2]uint64 // in these two cases
			remedy    string
		}{
			"whole":                       {"both", here, Lettered(0, "ab"), [2]string{"ab"}, [2]string{"ab"}, [2]uint64{}, ""},
			"regrouped":                   {"both", here, Lettered(0, "bc"), [2]string{"abc"}, [2]string{"bc"}, [2]uint64{}, ""},
			"other partition":             {"both", here, Lettered(1, "bc"), [2]string{"ab", "c"}, [2]string{"b", "c"}, [2]uint64{}, ""},
			"no READ, whole":              {"writer", here, Lettered(0, "ab"), [2]string{"ab"}, [2]string{"ab"}, [2]uint64{}, ""},
			"no READ, with new ones":      {"writer", here, Lettered(0, "abc"), [2]string{"abc"}, [2]string{"abc"}, [2]uint64{}, ""},
			"no READ, other partition":    {"writer", here, Lettered(1, "ab"), [2]string{"ab"}, [2]string{"ab"}, [2]uint64{}, ""},
			"no READ, regrouped":          {"writer", here, Lettered(0, "bc"), [2]string{"abbc"}, [2]string{"bc"}, [2]uint64{1, 1}, "READ"},
			"at a follower":               {"both", follower, Lettered(1, "bc"), [2]string{"ab", "c"}, [2]string{"", "bc"}, [2]uint64{0, 1}, "same partition"},
			"at another broker":           {"both", elsewhere, Lettered(1, "bc"), [2]string{"ab", "bc"}, [2]string{"", "bc"}, [2]uint64{1, 1}, "same partition"},
			"no READ, at another broker":  {"writer", elsewhere, Lettered(1, "ab"), [2]string{"ab", "ab"}, [2]string{"", "ab"}, [2]uint64{2, 2}, "READ"},
			"new ones, at another broker": {"both", elsewhere, Lettered(1, "cbd"), [2]string{"ab", "cbd"}, [2]string{"", "cbd"}, [2]uint64{1, 1}, "same partition"},
		} {
			for i, first := range []func(loginsRig, string, Batch){loginsRig.loseAnswer, loginsRig.failOnce} {
				t.Run(fmt.Sprintf("%s, stored=%v", name, i == 0), func(t *testing.T) {
					t.Parallel()
					r := start(t)
					first(r, "writer", Lettered(0, "ab"))
					if c.where != here {
						r.move(0, 1)
					}
					if c.where == follower {
						r.Broker.SetFollowers(Topic, 0, []int32{0})
					}
					for range 2 {
						Expect(t, "the retry", r.write(c.user, c.retry).Code, 0)
					}
					want := [][2]string{c.stored, c.failed}[i]
					r.holds(want[0], want[1], c.unchecked[i])
					if c.unchecked[i] > 0 {
						r.SaidOnce(t, "a retry may be stored twice", c.remedy)
					}
				})
			}
		}
	})
}

// Three requests come at once, and the first answer is lost. Their retries come one by one. Without READ, nobody
// could tell what a joined batch holds, so such a user's batches are not joined.
func TestWaitingRequestsOfOwnLogins(t *testing.T) {
	t.Parallel()
	inEachStore(t, func(t *testing.T, start func(*testing.T) loginsRig) {
		for user, first := range map[string]string{"both": "abc", "writer": "a"} {
			r := start(t)
			c := r.login(user)
			var all []byte
			for _, letter := range "abc" {
				all = append(all, tap.Prefixed(wire.AppendRequest(nil, letter, c.Name, ProduceRequest(9, 1, Lettered(0, string(letter)))))...)
			}
			r.cut.NextAnswers(1)
			_, err := c.Conn.Write(all)
			Expect(t, "sending", err, nil)
			c.MustBeClosed()
			r.holds(first, "", 0)
			for _, letter := range "abc" {
				Expect(t, "a retry", r.write(user, Lettered(0, string(letter))).Code, 0)
			}
			r.holds("abc", "", 0)
		}
	})
}

// One client can't reach a slot. Its other ids stay pending, and a client that can finds them stored.
func TestUnreachableSlotStaysPendingForOthers(t *testing.T) {
	t.Parallel()
	inEachStore(t, func(t *testing.T, start func(*testing.T) loginsRig) {
		r := start(t)
		r.loseAnswer("both", Lettered(0, "ab"))
		Expect(t, "without READ", r.write("writer", Lettered(1, "b")).Code, 0)
		Expect(t, "with READ", r.write("both", Lettered(0, "ab")).Code, 0)
		r.holds("ab", "b", 1)
	})
}

// The first attempt is still under way when a repeat comes that can't reach its slot.
func TestRepeatWaitsForTheSlotsWriter(t *testing.T) {
	t.Parallel()
	inEachStore(t, func(t *testing.T, start func(*testing.T) loginsRig) {
		r := start(t)
		owner, repeater := r.login("writer"), r.login("writer")
		first, repeat := ProduceRequest(9, 1, Lettered(0, "ab")), ProduceRequest(9, 1, Lettered(0, "b"))
		held, release := r.Rig.HoldOne(kmsg.Produce)
		firstID := owner.Send(first)
		<-held
		var asked atomic.Bool
		answered := make(chan struct{})
		r.Broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.DropControl()
			asked.Store(true)
			fake.Hold(r.Broker, answered)
			return nil, nil, false
		})
		repeatID := repeater.Send(repeat)
		Eventually(t, "the repeat tries to read", asked.Load)
		release()
		Expect(t, "the first attempt", AnswersOf(owner.Receive(first, firstID))[0].Code, 0)
		close(answered)
		Expect(t, "the repeat", AnswersOf(repeater.Receive(repeat, repeatID)), []Answer{{0, 0, 1}})
		r.holds("ab", "", 0)
	})
}

// Only the client can go to a partition's new leader, so it has to learn of it.
func TestOwnLoginLearnsOfANewLeader(t *testing.T) {
	t.Parallel()
	inEachStore(t, func(t *testing.T, start func(*testing.T) loginsRig) {
		r := start(t)
		r.loseAnswer("both", Lettered(0, "ab"))
		r.move(0, 1)
		r.move(1, 1)
		for _, b := range []Batch{Lettered(0, "ab"), Lettered(0, "b"), Lettered(1, "x")} {
			Expect(t, b.Values, r.write("both", b).Code, wire.NotLeaderOrFollower)
		}
		r.move(0, 0)
		Expect(t, "at the leader", r.write("both", Lettered(0, "b")), Answer{0, 0, 1})
		r.holds("ab", "", 0)
	})
}

// A user that may not write gets the broker's refusal, whatever is known of its ids. It leaves nothing behind.
func TestIDsOfUsersThatMayNotWrite(t *testing.T) {
	t.Parallel()
	inEachStore(t, func(t *testing.T, start func(*testing.T) loginsRig) {
		r := start(t)
		c := r.login("writer")
		producer := Idempotent{PID: c.ProducerID()}
		Expect(t, "stored", c.Produce(ProduceRequest(9, -1, producer.Batch(0, "a")))[0].Code, 0)
		r.failOnce("writer", Lettered(1, "b"))
		var sent atomic.Int32
		r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			for _, topic := range req.(*kmsg.ProduceRequest).Topics {
				sent.Add(int32(len(topic.Partitions[0].Records)))
			}
			return nil, nil, false
		})
		for _, user := range []string{"reader", "stranger"} {
			for name, b := range map[string]Batch{
				"stored": Lettered(0, "a"), "pending": Lettered(0, "b"), "new": Lettered(2, "c"),
				"a later epoch of the other's producer id": Idempotent{PID: producer.PID, Epoch: 7}.Batch(0, "d"),
			} {
				Expect(t, user+", "+name, r.write(user, b).Code, wire.TopicAuthorizationFailed)
			}
		}
		Expect(t, "bytes of their records that went to a broker", sent.Load(), 0)
		Expect(t, "the producer goes on", c.Produce(ProduceRequest(9, -1, producer.Batch(1, "cd"))), []Answer{{0, 0, 1}})
		r.holds("acd", "", 0)
	})
}

// The broker does not name a topic's id to a user without rights.
func TestTopicIDOfAStranger(t *testing.T) {
	t.Parallel()
	r := newLoginsRig(t)
	req := ProduceRequest(13, 1, Lettered(0, "a"))
	req.Topics[0].TopicID = r.Broker.TopicInfo(Topic).TopicID
	Expect(t, "answer", r.login("stranger").Produce(req)[0].Code, wire.TopicAuthorizationFailed)
	req.Topics[0].TopicID[0]++
	Expect(t, "a missing topic", r.login("writer").Produce(req)[0].Code, wire.UnknownTopicID)
}

// Some services don't list a user's rights, or list too few. Then the answer to a Produce request counts.
func TestRightsThatAreNotListed(t *testing.T) {
	t.Parallel()
	for _, operations := range []int32{math.MinInt32, 0, 1 << kmsg.ACLOperationDescribe} {
		r := newLoginsRig(t)
		id := r.Broker.TopicInfo(Topic).TopicID
		r.Broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			a := req.ResponseKind().(*kmsg.MetadataResponse)
			a.Topics = []kmsg.MetadataResponseTopic{{Topic: kmsg.StringPtr(Topic), TopicID: id, AuthorizedOperations: operations}}
			return a, nil, true
		})
		for range 2 {
			Expect(t, "with WRITE", r.write("writer", Lettered(0, "a")), Answer{0, 0, 0})
			Expect(t, "without", r.write("reader", Lettered(0, "a")).Code, wire.TopicAuthorizationFailed)
		}
	}
}

// A known id gets no success once the user has lost its right. That is also so for Oncegate's own user.
func TestKnownIDAfterTheRightIsGone(t *testing.T) {
	t.Parallel()
	r := newLoginsRig(t)
	as := r.newRigAs("both")
	clients := map[string]*Client{"writer": r.login("writer"), "both": as.Dial(t)}
	for user, c := range clients {
		req := ProduceRequest(9, 1, Lettered(0, user[:1]))
		Expect(t, user, c.Produce(req)[0].Code, 0)
		r.revoke(user)
		Expect(t, user+" without rights", c.Produce(req)[0].Code, wire.TopicAuthorizationFailed)
	}
}

// A client that has not logged in claims no ids.  That holds with acks=0, too.
func TestIDsOfAClientWithoutALogin(t *testing.T) {
	t.Parallel()
	r := newLoginsRig(t).anew()
	Expect(t, "first", r.write("writer", Lettered(0, "a")).Code, 0)
	c := r.Dial(t)
	c.Send(ProduceRequest(9, 0, Idempotent{PID: 99}.Batch(0, "b")))
	c.MustBeClosed()
	Expect(t, "pending keys", r.IDs.Stats().Pending, 0)
}

// Oncegate is killed. It recognises an idempotent producer's retry, also if that may not read.
func TestOwnLoginsAcrossAKill(t *testing.T) {
	t.Parallel()
	for user, batches := range map[string][]string{"both": {"ab", "bc", "d"}, "writer": {"ab", "c", "d"}} {
		r := newLoginsRig(t)
		c := r.login(user)
		producer, next := Idempotent{PID: c.ProducerID()}, int32(0)
		var last Batch
		for _, letters := range batches {
			last, next = producer.Batch(next, letters), next+int32(len(letters))
			Expect(t, letters, c.Produce(ProduceRequest(9, -1, last))[0].Code, 0)
		}
		r = r.anew(r.KeptIDs(t))
		for _, b := range []Batch{last, producer.Batch(next, "e")} {
			Expect(t, "after the kill", r.write(user, b).Code, 0)
		}
		r.holds("abcde", "", 0)
	}
}

// A rule by the record key needs to know that the topic is not compacted. A user that may not ask can write all
// the same.
func TestCleanupPolicyOfOwnLogins(t *testing.T) {
	t.Parallel()
	b := Plain(0, "a", Recent)
	b.Keyed = true
	for _, c := range []struct {
		by           records.By
		user, policy string
		want, notice string
	}{
		{records.ByKey, "root", "delete", "a", ""},
		{records.ByKey, "root", "compact", "aaa", "the topic is compacted"},
		{records.ByKey, "writer", "delete", "aaa", "may not ask whether the topic is compacted"},
		{records.ByContent, "writer", "delete", "a", "can't find out whether"},
	} {
		r := newLoginsRig(t, func(cfg *proxy.Config) { cfg.IDs.Rules = []idtable.Rule{{Topics: Topic, By: c.by}} })
		Expect(t, "delete", r.Broker.DeleteTopic(Topic), nil)
		Expect(t, "create", r.Broker.CreateTopic(Topic, 2, map[string]string{"cleanup.policy": c.policy}), nil)
		r.move(0, 0)
		client, asked := r.login(c.user), r.count(kmsg.DescribeConfigs)
		for range 3 {
			Expect(t, "answer", client.Produce(ProduceRequest(9, 1, b))[0].Code, 0)
		}
		r.holds(c.want, "", 0)
		Expect(t, "at most one question for keys, and one for stamps", asked.Load() <= 2, true)
		if c.notice != "" {
			r.SaidOnce(t, c.notice, "header:NAME")
		}
	}
}

// The topic is created again. Its ids are new, also in an old connection.
func TestRecreatedTopicOfOwnLogins(t *testing.T) {
	t.Parallel()
	r := newLoginsRig(t)
	c, req := r.login("writer"), ProduceRequest(9, 1, Lettered(0, "a"))
	Expect(t, "first", c.Produce(req)[0].Code, 0)
	Expect(t, "delete", r.Broker.DeleteTopic(Topic), nil)
	Expect(t, "without a topic", c.Produce(req)[0].Code, wire.UnknownTopicOrPartition)
	Expect(t, "create", r.Broker.CreateTopic(Topic, 2, nil), nil)
	r.move(0, 0)
	for range 2 {
		Expect(t, "in the new topic", c.Produce(req)[0].Code, 0)
	}
	r.holds("a", "", 0)
}

// Oncegate checks the sequences itself, also of what it writes over a client's connection.
func TestIDsOfOwnLoginsWithoutIdempotence(t *testing.T) {
	t.Parallel()
	r := newLoginsRig(t, WithoutIdempotence)
	Expect(t, "first", r.write("both", Lettered(0, "a")).Code, 0)
	r.loseAnswer("both", Lettered(0, "bc"))
	Expect(t, "the retry", r.write("both", Lettered(1, "acd")).Code, 0)
	r.holds("abc", "d", 0)
}

func TestObservedIDsOfOwnLogins(t *testing.T) {
	t.Parallel()
	r := newLoginsRig(t, func(c *proxy.Config) { c.IDs.Rules[0].Observe = true })
	for range 2 {
		Expect(t, "answer", r.write("writer", Lettered(0, "a")).Code, 0)
	}
	r.holds("aa", "", 0)
	Expect(t, "repeats", r.Stats().IDsRepeated.Load(), 1)
}

// Oncegate can't read the topics without a login. It says so, and holds nobody up.
func TestRebuildWithoutALogin(t *testing.T) {
	t.Parallel()
	r := newLoginsRig(t, func(c *proxy.Config) { c.IDs.Rebuild = true })
	Eventually(t, "the rebuild ends", func() bool { return !r.IDs.Stats().Rebuilding })
	for range 2 {
		Expect(t, "answer", r.write("writer", Lettered(0, "a")), Answer{0, 0, 0})
	}
	r.SaidOnce(t, "can't read earlier or lost ids", "STATE_DIR")
}

// The broker lacks what ids need. Its clients can write, and Oncegate says why the rule is not applied.
func TestOwnLoginsAtBrokersThatLackSomething(t *testing.T) {
	t.Parallel()
	for notice, offered := range map[string][]any{
		"it needs Kafka 2.8":           {kmsg.Metadata, 9, kmsg.InitProducerID, 1},
		"give Oncegate no producer id": {kmsg.Metadata, 12, kmsg.ListOffsets, 4},
	} {
		r := newLoginsRig(t)
		Offer(r.Broker, offered...)
		for range 2 {
			Expect(t, "answer", r.write("writer", Lettered(0, "a")).Code, 0)
		}
		r.holds("aa", "", 0)
		r.SaidOnce(t, notice, "")
	}
}

// A user without READ must not fall behind without end either.
func TestBacklogOfAUserWithoutReadIsJoined(t *testing.T) {
	t.Parallel()
	inEachStore(t, func(t *testing.T, start func(*testing.T) loginsRig) {
		const letters = "abcdefghijklmnopqrst"
		for acks, count := range map[int16]int{1: len(letters), 0: 3} {
			r := start(t)
			c, produces := r.login("writer"), new(atomic.Int32)
			r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				if len(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records) > 0 {
					produces.Add(1)
				}
				return nil, nil, false
			})
			c.Burst(Singles(acks, -1, strings.Join(strings.Split(letters[:count], ""), " "))...)
			c.CaughtUp()
			r.holds(letters[:count], "", 0)
			Expect(t, "batches upstream", produces.Load(), 1)
		}
	})
}
