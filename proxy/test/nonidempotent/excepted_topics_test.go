package nonidempotent_test

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// In these tests, Topic is excepted, and protected is not.
const protected = "payments"

func except(c *proxy.Config) { c.StampExcept = "*,!pay*" }

// brokerWithBoth returns a broker that does not say that Oncegate may read. So an excepted topic can't get marks. Those that
// do are tested in marks_test.go.
func brokerWithBoth(t *testing.T) *kfake.Cluster {
	return hideRights(NewBroker(t, kfake.SeedTopics(1, protected)))
}

// hideRights keeps a broker from listing a user's rights.
func hideRights(broker *kfake.Cluster) *kfake.Cluster {
	broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		req.(*kmsg.MetadataRequest).IncludeTopicAuthorizedOperations = false
		return nil, nil, false
	})
	return broker
}

// toProtected returns a request with one batch for the protected topic.
func toProtected(acks int16, values string) *kmsg.ProduceRequest {
	req := ProduceRequest(9, acks, Plain(0, values, Recent))
	req.Topics[0].Topic = protected
	return req
}

// toBoth returns a request with an equal batch for each topic.
func toBoth(acks int16, values string) *kmsg.ProduceRequest {
	req := ProduceRequest(9, acks, Plain(0, values, Recent))
	req.Topics = append(req.Topics, toProtected(acks, values).Topics...)
	return req
}

// copiesIn returns the number of records in the excepted topic, and in the protected one.
func copiesIn(broker *kfake.Cluster) []int64 {
	return []int64{broker.PartitionInfo(Topic, 0).HighWatermark, broker.PartitionInfo(protected, 0).HighWatermark}
}

// watchBatches returns how the batches have reached the broker so far, sorted.
func watchBatches(broker *kfake.Cluster) func() []string {
	var mu sync.Mutex
	var all []string
	names := map[[16]byte]string{broker.TopicInfo(Topic).TopicID: Topic, broker.TopicInfo(protected).TopicID: protected}
	broker.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
		mu.Lock()
		defer mu.Unlock()
		req := r.(*kmsg.ProduceRequest)
		for _, topic := range req.Topics {
			for _, part := range topic.Partitions {
				h, _ := wire.PeekBatch(part.Records)
				all = append(all, fmt.Sprintf("%s%s acks=%d stamped=%t", topic.Topic, names[topic.TopicID], req.Acks, h.ProducerID >= 0))
			}
		}
		return nil, nil, false
	})
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Sorted(slices.Values(all))
	}
}

func kindsOf(r *Rig) (all []string) {
	for _, n := range r.Notices() {
		all = append(all, n.Topic+": "+n.What)
	}
	return all
}

// One request has batches for both topics. Each reaches the broker as it would alone.
func TestExceptedTopicBesideAProtectedOne(t *testing.T) {
	t.Parallel()
	isExcepted := []string{Topic + ": " + notice.TopicIsExcepted.Text}
	for name, c := range map[string]struct {
		version, acks int16
		setting       func(*proxy.Config)
		batches       string
		notices       []string
	}{
		"the control":      {9, 1, func(c *proxy.Config) { c.StampExcept = "" }, "orders acks=-1 stamped=true payments acks=-1 stamped=true", nil},
		"acks=1":           {9, 1, Patient, "orders acks=1 stamped=false payments acks=-1 stamped=true", isExcepted},
		"acks=all":         {9, -1, Patient, "orders acks=-1 stamped=false payments acks=-1 stamped=true", isExcepted},
		"the oldest batch": {3, 1, Patient, "orders acks=1 stamped=false payments acks=-1 stamped=true", isExcepted},
		"topic ids":        {13, 1, Patient, "orders acks=1 stamped=false payments acks=-1 stamped=true", isExcepted},
		"not raised":       {9, 1, func(c *proxy.Config) { c.RaiseAcks = false }, "orders acks=1 stamped=false payments acks=1 stamped=true", isExcepted},
		"acks=0 is raised": {9, 0, raiseAlways, "orders acks=0 stamped=false payments acks=-1 stamped=true", isExcepted},
		"acks=0":           {9, 0, Patient, "orders acks=0 stamped=false payments acks=0 stamped=false", []string{": " + notice.Acks0Unprotected.Text}},
		"acks=0, all are excepted": {
			9, 0, func(c *proxy.Config) { c.RaiseAcks0, c.StampExcept = true, "*" }, "orders acks=0 stamped=false payments acks=0 stamped=false",
			append(isExcepted, protected+": "+notice.TopicIsExcepted.Text),
		},
		"a rule observes": {9, 1, Ruled(idtable.Rule{By: records.ByContent, Observe: true}), "orders acks=1 stamped=false payments acks=-1 stamped=true", isExcepted},
		"a rule is enforced": {
			9, 1, ByContent, "orders acks=-1 stamped=true payments acks=-1 stamped=true", []string{Topic + ": " + notice.RuleStampsExcepted.Text},
		},
		"a rule is enforced on the other": {
			9, 1, Ruled(idtable.Rule{Topics: protected, By: records.ByContent}), "orders acks=1 stamped=false payments acks=-1 stamped=true", isExcepted,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			broker := brokerWithBoth(t)
			r, batches := NewRigBefore(t, broker, broker.ListenAddrs(), except, c.setting), watchBatches(broker)
			req, client := toBoth(c.acks, "a"), r.Dial(t)
			req.Version = c.version
			for i := range req.Topics {
				req.Topics[i].TopicID = broker.TopicInfo(req.Topics[i].Topic).TopicID
			}
			if c.acks == 0 {
				client.Send(req)
			} else {
				Expect(t, "answers", client.Produce(req), []Answer{{0, 0, 0}, {0, 0, 0}})
			}
			Eventually(t, "both are stored", func() bool { return slices.Equal(copiesIn(broker), []int64{1, 1}) })
			Expect(t, "batches", fmt.Sprint(batches()), "["+c.batches+"]")
			Expect(t, "notices", kindsOf(r), c.notices)
		})
	}
}

// The status page shows the client once for each topic.
func TestExceptedTopicHasItsOwnRow(t *testing.T) {
	t.Parallel()
	broker := brokerWithBoth(t)
	r := NewRigBefore(t, broker, broker.ListenAddrs(), except)
	r.Dial(t).Produce(toBoth(1, "a"))
	states, _ := r.ProducerStates()
	promises := make(map[string]proxy.Promise)
	for _, s := range states {
		promises[s.Topic] = s.Promise
	}
	Expect(t, "promises", promises, map[string]proxy.Promise{Topic: proxy.Nothing, protected: proxy.RetryOnce})
}

func TestRuleObservesAnExceptedTopic(t *testing.T) {
	t.Parallel()
	broker := brokerWithBoth(t)
	r := NewRigBefore(t, broker, broker.ListenAddrs(), except, Ruled(idtable.Rule{By: records.ByContent, Observe: true}))
	client := r.Dial(t)
	client.Produce(toBoth(1, "ab"))
	client.Produce(toBoth(1, "a"))
	Expect(t, "repeats", r.RuleStates()[0].Repeated, 1)
}

// An idempotent producer has its own producer id, and keeps its protection.
func TestIdempotentProducerOnAnExceptedTopic(t *testing.T) {
	t.Parallel()
	r := NewRig(t, except)
	client := r.Dial(t)
	req := ProduceRequest(9, -1, Batch{PID: client.ProducerID(), Values: "a", Timestamp: Recent})
	Expect(t, "answers", slices.Concat(client.Produce(req), client.Produce(req)), []Answer{{0, 0, 0}, {0, 0, 0}})
	Expect(t, "notices", kindsOf(r), nil)
}

// The broker stores both batches, and the connection breaks before it has answered the excepted one. Only the client may
// send that again. Its retry is stored twice there, as with Kafka alone, and once in the protected topic.
func TestOnlyTheClientRepeatsAnExceptedBatch(t *testing.T) {
	t.Parallel()
	for name, idempotence := range Idempotences {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			broker := brokerWithBoth(t)
			var isCut atomic.Bool
			addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
				var req *kmsg.ProduceRequest
				if x.Key == kmsg.Produce {
					_, decoded, _ := wire.DecodeRequest(x.Request)
					req = decoded.(*kmsg.ProduceRequest)
				}
				if req == nil || req.Topics[0].Topic != Topic || isCut.Swap(true) {
					x.Pass()
					return
				}
				x.Forward()
				x.Cut()
			}))
			r := NewRigBefore(t, broker, []string{addr}, except, idempotence)
			client := r.DialAs(t, r.Addr().String(), "shop")
			client.Send(toBoth(1, "a"))
			client.MustBeClosed()
			client.Conn.Close()
			r.AwaitSessions(t, 0)
			Expect(t, "copies in the excepted topic", copiesIn(broker)[0], 1)
			Expect(t, "the retry", r.DialAs(t, r.Addr().String(), "shop").Produce(toBoth(1, "a")), []Answer{{0, 0, 1}, {0, 0, 0}})
			Expect(t, "copies", copiesIn(broker), []int64{2, 1})
		})
	}
}

// Oncegate is killed while it has a request for both topics. The journal has only the protected batch.
func TestKilledWithAnExceptedBatch(t *testing.T) {
	t.Parallel()
	broker := brokerWithBoth(t)
	first := NewJournaled(t, broker, t.TempDir(), except)
	release := make(chan struct{})
	held, client := first.HoldProduce(release), first.Dial(t)
	id := client.Send(toBoth(1, "a"))
	<-held
	left := first.Snapshot(t)
	close(release)
	client.Receive(toBoth(1, "a"), id)
	second := NewJournaled(t, broker, left, except)
	Expect(t, "the retry", second.Dial(t).Produce(toBoth(1, "a")), []Answer{{0, 0, 1}, {0, 0, 0}})
	Expect(t, "copies", copiesIn(broker), []int64{2, 1})
}

// k=1 and k=2 are in flight when Oncegate is killed, and the next process excepts their topic. It still stores them. The
// broker is slow to take them, and k=3 must wait for that, even if its client does not.
func TestRestartAddsAnException(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ leaves, getsMarks bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			t.Parallel()
			first, client, handled := NewUnansweredBehind(t, []bool{false, false})
			client.Send(produceValues("1"))
			client.Send(produceValues("2"))
			Eventually(t, "both are in flight", handled)
			if !c.getsMarks {
				hideRights(first.Broker)
			}
			held, release := first.HoldOne(kmsg.Produce)
			second := NewJournaled(t, first.Broker, first.Snapshot(t), except, Patient)
			<-held
			client = second.Dial(t)
			id := client.Send(produceValues("3"))
			if c.leaves {
				client.Conn.Close()
			}
			// Meanwhile, a batch that has come later goes all the way.
			other := second.DialAs(t, second.BrokerAddr, "other")
			for range 20 {
				other.Produce(ProduceRequest(9, 1, Plain(1, "x", Recent)))
			}
			Expect(t, "log while the broker is slow", other.Values(), "w")
			release()
			if !c.leaves {
				Expect(t, "k=3", AnswersOf(client.Receive(produceValues("3"), id)), []Answer{{0, 0, 3}})
			}
			Eventually(t, "all are stored", func() bool { return other.End(0) == 4 })
			log := other.Records()
			Expect(t, "log", other.Values(), "w123")
			Expect(t, "producer id of k=3", log[3].ProducerID, -1)
		})
	}
}

// k=1 is stored, and its client has missed the answer. Under the exception, it writes k=2. When the exception is gone
// again, the old receipt must not answer another k=1.
func TestExceptedValueEndsAnOlderReceipt(t *testing.T) {
	t.Parallel()
	one, two := Plain(0, "1", Recent), Plain(0, "2", Recent)
	one.Keyed, two.Keyed = true, true
	first := NewJournaled(t, NewBroker(t), t.TempDir())
	first.HangUp(t, first.Dial(t), one)
	second := NewJournaled(t, hideRights(first.Broker), first.Snapshot(t), except)
	second.Dial(t).Produce(ProduceRequest(9, 1, two))
	second.Kill(t).Dial(t).Produce(ProduceRequest(9, 1, one))
	Expect(t, "log", first.Values(t), "121")
}

// k=1 waits in Oncegate, behind batches for the protected topic that get no answer. Its client gives up, and writes k=2
// over a new connection. k=1 must not follow.
func TestExceptedValueThatWasHeldBack(t *testing.T) {
	t.Parallel()
	broker := brokerWithBoth(t)
	r := NewRigBefore(t, broker, broker.ListenAddrs(), except, Patient)
	r.KeepSending()
	old := r.Dial(t)
	held, release := r.HoldOne(kmsg.Produce)
	old.Send(toProtected(1, "a"))
	<-held
	old.Send(kmsg.NewPtrInitProducerIDRequest()) // it waits for the writer, and so does all that follows
	old.Send(produceValues("1"))
	old.Conn.Close()
	client := r.Dial(t)
	Expect(t, "k=2", client.Produce(produceValues("2")), []Answer{{0, 0, 0}})
	release()
	r.AwaitSessions(t, 1)
	Expect(t, "log", client.Values(), "2")
}
