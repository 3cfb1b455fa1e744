package proxy

import (
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/test/tap"
)

// A key counts for all users. The control has no rule.
func TestKeysOfOwnLogins(t *testing.T) {
	t.Parallel()
	send := func(r loginsRig) {
		expect(r.t, "first", r.write("writer", lettered(0, "ab")), answerOf{0, 0, 0})
		expect(r.t, "another user", r.write("both", lettered(1, "bc")).code, 0)
		c := r.login("writer")
		byID := produceRequest(13, -1, idempotent{pid: c.producerID()}.batch(0, "ad"))
		byID.Topics[0].TopicID = r.broker.TopicInfo(testTopic).TopicID
		expect(r.t, "an idempotent producer", c.produce(byID)[0].code, 0)
		expect(r.t, "all known", r.write("writer", lettered(0, "b")).code, 0)
	}
	control := newLoginsRig(t, func(c *Config) { c.Keys = keyed.Config{} })
	send(control)
	control.holds("abadb", "bc", 0)
	inEachStore(t, func(t *testing.T, start func(*testing.T) loginsRig) {
		r := start(t)
		send(r)
		r.holds("abd", "c", 0)
		expect(t, "records without a look at their keys", r.Stats().Keyless.Load(), 0)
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
			retry     testBatch
			stored    [2]string // the partitions if the batch was stored
			failed    [2]string // and if it was not
			unchecked [2]uint64 // in these two cases
			remedy    string
		}{
			"whole":                       {"both", here, lettered(0, "ab"), [2]string{"ab"}, [2]string{"ab"}, [2]uint64{}, ""},
			"regrouped":                   {"both", here, lettered(0, "bc"), [2]string{"abc"}, [2]string{"bc"}, [2]uint64{}, ""},
			"other partition":             {"both", here, lettered(1, "bc"), [2]string{"ab", "c"}, [2]string{"b", "c"}, [2]uint64{}, ""},
			"no READ, whole":              {"writer", here, lettered(0, "ab"), [2]string{"ab"}, [2]string{"ab"}, [2]uint64{}, ""},
			"no READ, with new ones":      {"writer", here, lettered(0, "abc"), [2]string{"abc"}, [2]string{"abc"}, [2]uint64{}, ""},
			"no READ, other partition":    {"writer", here, lettered(1, "ab"), [2]string{"ab"}, [2]string{"ab"}, [2]uint64{}, ""},
			"no READ, regrouped":          {"writer", here, lettered(0, "bc"), [2]string{"abbc"}, [2]string{"bc"}, [2]uint64{1, 1}, "READ"},
			"at a follower":               {"both", follower, lettered(1, "bc"), [2]string{"ab", "c"}, [2]string{"", "bc"}, [2]uint64{0, 1}, "same partition"},
			"at another broker":           {"both", elsewhere, lettered(1, "bc"), [2]string{"ab", "bc"}, [2]string{"", "bc"}, [2]uint64{1, 1}, "same partition"},
			"no READ, at another broker":  {"writer", elsewhere, lettered(1, "ab"), [2]string{"ab", "ab"}, [2]string{"", "ab"}, [2]uint64{2, 2}, "READ"},
			"new ones, at another broker": {"both", elsewhere, lettered(1, "cbd"), [2]string{"ab", "cbd"}, [2]string{"", "cbd"}, [2]uint64{1, 1}, "same partition"},
		} {
			for i, first := range []func(loginsRig, string, testBatch){loginsRig.loseAnswer, loginsRig.failOnce} {
				t.Run(fmt.Sprintf("%s, stored=%v", name, i == 0), func(t *testing.T) {
					t.Parallel()
					r := start(t)
					first(r, "writer", lettered(0, "ab"))
					if c.where != here {
						r.move(0, 1)
					}
					if c.where == follower {
						r.broker.SetFollowers(testTopic, 0, []int32{0})
					}
					for range 2 {
						expect(t, "the retry", r.write(c.user, c.retry).code, 0)
					}
					want := [][2]string{c.stored, c.failed}[i]
					r.holds(want[0], want[1], c.unchecked[i])
					if c.unchecked[i] > 0 {
						r.saidOnce(t, "a message is stored again", c.remedy)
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
				all = append(all, tap.Prefixed(wire.AppendRequest(nil, letter, c.name, produceRequest(9, 1, lettered(0, string(letter)))))...)
			}
			r.cut.nextAnswers(1)
			_, err := c.conn.Write(all)
			expect(t, "sending", err, nil)
			c.mustBeClosed()
			r.holds(first, "", 0)
			for _, letter := range "abc" {
				expect(t, "a retry", r.write(user, lettered(0, string(letter))).code, 0)
			}
			r.holds("abc", "", 0)
		}
	})
}

// One client can't reach a slot. Its other keys stay pending, and a client that can finds them stored.
func TestUnreachableSlotStaysPendingForOthers(t *testing.T) {
	t.Parallel()
	inEachStore(t, func(t *testing.T, start func(*testing.T) loginsRig) {
		r := start(t)
		r.loseAnswer("both", lettered(0, "ab"))
		expect(t, "without READ", r.write("writer", lettered(1, "b")).code, 0)
		expect(t, "with READ", r.write("both", lettered(0, "ab")).code, 0)
		r.holds("ab", "b", 1)
	})
}

// The first attempt is still under way when a repeat comes that can't reach its slot.
func TestRepeatWaitsForTheSlotsWriter(t *testing.T) {
	t.Parallel()
	inEachStore(t, func(t *testing.T, start func(*testing.T) loginsRig) {
		r := start(t)
		owner, repeater := r.login("writer"), r.login("writer")
		first, repeat := produceRequest(9, 1, lettered(0, "ab")), produceRequest(9, 1, lettered(0, "b"))
		held, release := r.holdOne()
		firstID := owner.send(first)
		<-held
		var asked atomic.Bool
		answered := make(chan struct{})
		r.broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
			r.broker.DropControl()
			asked.Store(true)
			fake.Hold(r.broker, answered)
			return nil, nil, false
		})
		repeatID := repeater.send(repeat)
		eventually(t, "the repeat tries to read", asked.Load)
		release()
		expect(t, "the first attempt", answersOf(owner.receive(first, firstID))[0].code, 0)
		close(answered)
		expect(t, "the repeat", answersOf(repeater.receive(repeat, repeatID)), []answerOf{{0, 0, 1}})
		r.holds("ab", "", 0)
	})
}

// Only the client can go to a partition's new leader, so it has to learn of it.
func TestOwnLoginLearnsOfANewLeader(t *testing.T) {
	t.Parallel()
	inEachStore(t, func(t *testing.T, start func(*testing.T) loginsRig) {
		r := start(t)
		r.loseAnswer("both", lettered(0, "ab"))
		r.move(0, 1)
		r.move(1, 1)
		for _, b := range []testBatch{lettered(0, "ab"), lettered(0, "b"), lettered(1, "x")} {
			expect(t, b.values, r.write("both", b).code, wire.NotLeaderOrFollower)
		}
		r.move(0, 0)
		expect(t, "at the leader", r.write("both", lettered(0, "b")), answerOf{0, 0, 1})
		r.holds("ab", "", 0)
	})
}

// A user that may not write gets the broker's refusal, whatever is known of its keys. It leaves nothing behind.
func TestKeysOfUsersThatMayNotWrite(t *testing.T) {
	t.Parallel()
	inEachStore(t, func(t *testing.T, start func(*testing.T) loginsRig) {
		r := start(t)
		c := r.login("writer")
		producer := idempotent{pid: c.producerID()}
		expect(t, "stored", c.produce(produceRequest(9, -1, producer.batch(0, "a")))[0].code, 0)
		r.failOnce("writer", lettered(1, "b"))
		var sent atomic.Int32
		r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			for _, topic := range req.(*kmsg.ProduceRequest).Topics {
				sent.Add(int32(len(topic.Partitions[0].Records)))
			}
			return nil, nil, false
		})
		for _, user := range []string{"reader", "stranger"} {
			for name, b := range map[string]testBatch{
				"stored": lettered(0, "a"), "pending": lettered(0, "b"), "new": lettered(2, "c"),
				"a later epoch of the other's producer id": idempotent{producer.pid, 7}.batch(0, "d"),
			} {
				expect(t, user+", "+name, r.write(user, b).code, wire.TopicAuthorizationFailed)
			}
		}
		expect(t, "bytes of their records that went to a broker", sent.Load(), 0)
		expect(t, "the producer goes on", c.produce(produceRequest(9, -1, producer.batch(1, "cd"))), []answerOf{{0, 0, 1}})
		r.holds("acd", "", 0)
	})
}

// The broker does not name a topic's id to a user without rights.
func TestTopicIDOfAStranger(t *testing.T) {
	t.Parallel()
	r := newLoginsRig(t)
	req := produceRequest(13, 1, lettered(0, "a"))
	req.Topics[0].TopicID = r.broker.TopicInfo(testTopic).TopicID
	expect(t, "answer", r.login("stranger").produce(req)[0].code, wire.TopicAuthorizationFailed)
	req.Topics[0].TopicID[0]++
	expect(t, "a missing topic", r.login("writer").produce(req)[0].code, wire.UnknownTopicID)
}

// Some services don't list a user's rights, or list too few. Then the answer to a Produce request counts.
func TestRightsThatAreNotListed(t *testing.T) {
	t.Parallel()
	for _, operations := range []int32{math.MinInt32, 0, 1 << kmsg.ACLOperationDescribe} {
		r := newLoginsRig(t)
		id := r.broker.TopicInfo(testTopic).TopicID
		r.broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.broker.KeepControl()
			a := req.ResponseKind().(*kmsg.MetadataResponse)
			a.Topics = []kmsg.MetadataResponseTopic{{Topic: kmsg.StringPtr(testTopic), TopicID: id, AuthorizedOperations: operations}}
			return a, nil, true
		})
		for range 2 {
			expect(t, "with WRITE", r.write("writer", lettered(0, "a")), answerOf{0, 0, 0})
			expect(t, "without", r.write("reader", lettered(0, "a")).code, wire.TopicAuthorizationFailed)
		}
	}
}

// A known key gets no success once the user has lost its right. That is also so for Oncegate's own user.
func TestKnownKeyAfterTheRightIsGone(t *testing.T) {
	t.Parallel()
	r := newLoginsRig(t)
	as := r.newRigAs("both")
	clients := map[string]*testClient{"writer": r.login("writer"), "both": as.dial(t)}
	for user, c := range clients {
		req := produceRequest(9, 1, lettered(0, user[:1]))
		expect(t, user, c.produce(req)[0].code, 0)
		r.revoke(user)
		expect(t, user+" without rights", c.produce(req)[0].code, wire.TopicAuthorizationFailed)
	}
}

// A client that has not logged in claims no keys. With acks=0, nothing else stops it before the broker does.
func TestKeysOfAClientWithoutALogin(t *testing.T) {
	t.Parallel()
	r := newLoginsRig(t).anew()
	expect(t, "first", r.write("writer", lettered(0, "a")).code, 0)
	c := r.dial(t)
	c.send(produceRequest(9, 0, idempotent{pid: 99}.batch(0, "b")))
	eventually(t, "the batch is left to the broker", func() bool { return r.Stats().Unprotected.Load() == 1 })
	c.conn.Close()
	expect(t, "pending keys", r.keys.Stats().Pending, 0)
}

// Keys are only in memory, and Oncegate is killed. It finds an idempotent producer's batches with the
// producer's own login.
func TestLoansOfOwnLogins(t *testing.T) {
	t.Parallel()
	for user, batches := range map[string][]string{"both": {"ab", "bc", "d"}, "writer": {"ab", "c", "d"}} {
		r := newLoginsRig(t)
		c := r.login(user)
		producer, next := idempotent{pid: c.producerID()}, int32(0)
		var last testBatch
		for _, letters := range batches {
			last, next = producer.batch(next, letters), next+int32(len(letters))
			expect(t, letters, c.produce(produceRequest(9, -1, last))[0].code, 0)
		}
		r = r.anew()
		for _, b := range []testBatch{last, producer.batch(next, "e")} {
			expect(t, "after the kill", r.write(user, b).code, 0)
		}
		r.holds("abcde", "", 0)
	}
}

// A rule by the record key needs to know that the topic is not compacted. A user that may not ask can write all
// the same.
func TestCleanupPolicyOfOwnLogins(t *testing.T) {
	t.Parallel()
	b := plain(0, "a", recent)
	b.keyed = true
	for _, c := range []struct {
		by           records.By
		user, policy string
		want, notice string
	}{
		{records.ByKey, "root", "delete", "a", ""},
		{records.ByKey, "root", "compact", "aaa", "it is compacted"},
		{records.ByKey, "writer", "delete", "aaa", "may not ask whether the topic is compacted"},
		{records.ByContent, "writer", "delete", "a", "can't find out whether"},
	} {
		r := newLoginsRig(t, func(cfg *Config) { cfg.Keys.Rules = []keyed.Rule{{Topics: testTopic, By: c.by}} })
		expect(t, "delete", r.broker.DeleteTopic(testTopic), nil)
		expect(t, "create", r.broker.CreateTopic(testTopic, 2, map[string]string{"cleanup.policy": c.policy}), nil)
		r.move(0, 0)
		client, asked := r.login(c.user), r.count(kmsg.DescribeConfigs)
		for range 3 {
			expect(t, "answer", client.produce(produceRequest(9, 1, b))[0].code, 0)
		}
		r.holds(c.want, "", 0)
		expect(t, "at most one question for keys, and one for stamps", asked.Load() <= 2, true)
		if c.notice != "" {
			r.saidOnce(t, c.notice, "header:NAME")
		}
	}
}

// The topic is created again. Its keys are new, also in an old connection.
func TestRecreatedTopicOfOwnLogins(t *testing.T) {
	t.Parallel()
	r := newLoginsRig(t)
	c, req := r.login("writer"), produceRequest(9, 1, lettered(0, "a"))
	expect(t, "first", c.produce(req)[0].code, 0)
	expect(t, "delete", r.broker.DeleteTopic(testTopic), nil)
	expect(t, "without a topic", c.produce(req)[0].code, wire.UnknownTopicOrPartition)
	expect(t, "create", r.broker.CreateTopic(testTopic, 2, nil), nil)
	r.move(0, 0)
	for range 2 {
		expect(t, "in the new topic", c.produce(req)[0].code, 0)
	}
	r.holds("a", "", 0)
}

// Oncegate checks the sequences itself, also of what it writes over a client's connection.
func TestKeysOfOwnLoginsWithoutIdempotence(t *testing.T) {
	t.Parallel()
	r := newLoginsRig(t, withoutIdempotence)
	expect(t, "first", r.write("both", lettered(0, "a")).code, 0)
	r.loseAnswer("both", lettered(0, "bc"))
	expect(t, "the retry", r.write("both", lettered(1, "acd")).code, 0)
	r.holds("abc", "d", 0)
}

func TestObservedKeysOfOwnLogins(t *testing.T) {
	t.Parallel()
	r := newLoginsRig(t, func(c *Config) { c.Keys.Rules[0].Observe = true })
	for range 2 {
		expect(t, "answer", r.write("writer", lettered(0, "a")).code, 0)
	}
	r.holds("aa", "", 0)
	expect(t, "repeats", r.Stats().KeysRepeated.Load(), 1)
}

// Oncegate can't read the topics without a login. It says so, and holds nobody up.
func TestRebuildWithoutALogin(t *testing.T) {
	t.Parallel()
	r := newLoginsRig(t, func(c *Config) { c.Keys.Rebuild = true })
	eventually(t, "the rebuild ends", func() bool { return !r.keys.Stats().Rebuilding })
	for range 2 {
		expect(t, "answer", r.write("writer", lettered(0, "a")), answerOf{0, 0, 0})
	}
	r.saidOnce(t, "IDEMPOTENCY_REBUILD has no effect", "STATE_DIR")
}

// The broker lacks what keys need. Its clients can write, and Oncegate says why the rule is not applied.
func TestOwnLoginsAtBrokersThatLackSomething(t *testing.T) {
	t.Parallel()
	for notice, offered := range map[string][]any{
		"give topics no ids":           {kmsg.Metadata, 9, kmsg.InitProducerID, 1},
		"give Oncegate no producer id": {kmsg.Metadata, 12, kmsg.ListOffsets, 4},
	} {
		r := newLoginsRig(t)
		offer(r.broker, offered...)
		for range 2 {
			expect(t, "answer", r.write("writer", lettered(0, "a")).code, 0)
		}
		r.holds("aa", "", 0)
		r.saidOnce(t, notice, "")
	}
}

// A user without READ must not fall behind without end either.
func TestBacklogOfAUserWithoutReadIsJoined(t *testing.T) {
	t.Parallel()
	inEachStore(t, func(t *testing.T, start func(*testing.T) loginsRig) {
		const letters = "abcdefghijklmnopqrst"
		for acks, count := range map[int16]int{1: len(letters), 0: 3} {
			r := start(t)
			c := r.login("writer")
			c.burst(singles(acks, -1, strings.Join(strings.Split(letters[:count], ""), " "))...)
			c.caughtUp()
			r.holds(letters[:count], "", 0)
			expect(t, "requests upstream", r.Stats().AcksRaised.Load(), 1)
		}
	})
}
