package nonidempotent_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/step/ask"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/upstream"
	"github.com/oncegate/oncegate/upstream/sasl"
)

// A topic that is compacted or excepted gets marks in place of producer ids.

// compacted makes a broker's topic a compacted one.
func compacted(t *testing.T, broker *kfake.Cluster) *kfake.Cluster {
	t.Helper()
	setTopic((&Rig{Broker: broker}).Direct(t), "cleanup.policy", "compact")
	return broker
}

// producerIDs returns for each record of partition 0 whether it has a producer id.
func producerIDs(c *Client) (all []bool) {
	for _, r := range c.Records() {
		all = append(all, r.ProducerID >= 0)
	}
	return all
}

// keyed returns a request with one record for each letter. All have the same record key.
func keyed(acks int16, values string) *kmsg.ProduceRequest {
	b := Plain(0, values, Recent)
	b.Keyed = true
	return ProduceRequest(9, acks, b)
}

func TestWhichTopicsGetProducerIDs(t *testing.T) {
	t.Parallel()
	all := []kmsg.ACLOperation{kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationRead}
	for name, c := range map[string]struct {
		policy   string
		may      []kmsg.ACLOperation
		ownLogin bool
		setting  func(*proxy.Config)
		hasID    bool
		notice   *notice.Kind
	}{
		"the control":            {"delete", all, false, Patient, true, nil},
		"compacted":              {"compact", all, false, Patient, false, nil},
		"compacted and deleted":  {"compact,delete", all, false, Patient, false, nil},
		"a rule is enforced":     {"compact", all, false, ByHeader, true, notice.CompactedIsStamped},
		"no READ":                {"compact", all[:1], false, Patient, true, notice.CompactedIsStamped},
		"no DESCRIBE_CONFIGS":    {"compact", all[1:], false, Patient, true, nil},
		"the client's own login": {"compact", all, true, Patient, true, nil},
		"excepted":               {"delete", all[1:], false, except, false, nil},
		"excepted, no READ":      {"delete", all[:1], false, except, false, notice.TopicIsExcepted},
		"excepted, own login":    {"delete", all, true, except, false, notice.TopicIsExcepted},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			acls := []kfake.ACL{WriteOnly}
			for _, op := range c.may {
				one := WriteOnly
				one.Operation = op
				acls = append(acls, one)
			}
			broker := Guarded(t, kfake.EnableACLs(), kfake.Superuser("PLAIN", "root", "cherry"), kfake.User("PLAIN", "alice", "apple", acls...))
			login := sasl.Config{Mechanism: sasl.Plain, User: "alice", Password: sasl.FixedSecret("apple")}
			if c.ownLogin {
				login = sasl.Config{}
			}
			r := NewRigAs(t, login, broker, broker.ListenAddrs(), c.setting)
			r.BrokerAddr = r.Addr().String()
			setTopic(r.Direct(t).As("root", "cherry"), "cleanup.policy", c.policy)
			var hasID atomic.Bool
			broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				for _, topic := range req.(*kmsg.ProduceRequest).Topics {
					if h, _ := wire.PeekBatch(topic.Partitions[0].Records); h.RecordCount > 0 {
						hasID.Store(h.ProducerID >= 0)
					}
				}
				return nil, nil, false
			})
			client, b := r.Dial(t), WithIDs(0, "a")
			if c.ownLogin {
				client.As("alice", "apple")
			}
			b.Keyed = true
			var want []*notice.Kind
			if c.notice != nil {
				want = append(want, c.notice)
			}
			// A batch that gets producer ids in any case does not wait for the policy. So a later one may bring the notice.
			Eventually(t, "the notices are complete, and no question is open", func() bool {
				Expect(t, "the error", client.Produce(ProduceRequest(9, -1, b))[0].Code, wire.None)
				if !c.hasID {
					Expect(t, "has a producer id", hasID.Load(), false)
				}
				var got []*notice.Kind
				for _, n := range r.Common.Notices.All() {
					if n.Kind == notice.CompactedIsStamped || n.Kind == notice.TopicIsExcepted {
						got = append(got, n.Kind)
					}
				}
				return slices.Equal(got, want) && hasID.Load() == c.hasID
			})
		})
	}
}

// The first request's connection breaks, before or after the broker has stored it. More batches wait behind it.
func TestMarkedBatchIsStoredOnce(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"compacted", "excepted", "excepted, and Kafka has no idempotence"} {
		for _, isStored := range []bool{false, true} {
			t.Run(fmt.Sprint(way, ", stored=", isStored), func(t *testing.T) {
				t.Parallel()
				broker, settings := NewBroker(t), []func(*proxy.Config){Patient, except, WithoutIdempotence}
				switch way {
				case "compacted":
					broker, settings = compacted(t, broker), settings[:1]
				case "excepted":
					settings = settings[:2]
				}
				var isCut atomic.Bool
				addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
					if x.Key != kmsg.Produce || isCut.Swap(true) {
						x.Pass()
						return
					}
					if isStored {
						x.Forward()
					}
					x.Cut()
				}))
				r := NewRigBefore(t, broker, []string{addr}, settings...)
				got := r.DialAs(t, r.Addr().String(), "shop").Burst(keyed(1, "a"), keyed(1, "b"), keyed(1, "a"))
				Expect(t, "answers", slices.Concat(got...), []Answer{{0, 0, 0}, {0, 0, 1}, {0, 0, 2}})
				Expect(t, "log", r.Direct(t).Values(), "aba")
				Expect(t, "producer ids", producerIDs(r.Direct(t)), []bool{false, false, false})
			})
		}
	}
}

// The control: the broker stores a marked batch as often as it gets it.
func TestBrokerDoesNotCheckMarks(t *testing.T) {
	t.Parallel()
	broker := compacted(t, NewBroker(t))
	var isRepeated atomic.Bool
	addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if x.Key == kmsg.Produce && !isRepeated.Swap(true) {
			x.Forward()
		}
		x.Pass()
	}))
	r := NewRigBefore(t, broker, []string{addr})
	r.DialAs(t, r.Addr().String(), "shop").Produce(keyed(1, "a"))
	Expect(t, "log", r.Direct(t).Values(), "aa")
}

// The request of a broken connection reaches the broker only after the first search.
func TestMarkedBatchArrivesLate(t *testing.T) {
	t.Parallel()
	broker := compacted(t, NewBroker(t))
	var isCut atomic.Bool
	late := make(chan *kmsg.ProduceRequest, 1)
	addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if x.Key != kmsg.Produce || isCut.Swap(true) {
			x.Pass()
			return
		}
		_, req, _ := wire.DecodeRequest(slices.Clone(x.Request))
		late <- req.(*kmsg.ProduceRequest)
		x.Cut()
	}))
	var searches atomic.Int32
	hasArrived := make(chan struct{})
	broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		if searches.Add(1) > 1 {
			fake.Hold(broker, hasArrived)
		}
		return nil, nil, false
	})
	r := NewRigBefore(t, broker, []string{addr}, Patient)
	client := r.DialAs(t, r.Addr().String(), "shop")
	id := client.Send(keyed(1, "a"))
	Eventually(t, "the log is searched again", func() bool { return searches.Load() > 1 })
	r.Direct(t).Produce(<-late)
	close(hasArrived)
	Expect(t, "answer", AnswersOf(client.Receive(keyed(1, "a"), id)), []Answer{{0, 0, 0}})
	Expect(t, "log", r.Direct(t).Values(), "a")
}

// The leader has the batch, and the followers don't. This broker shows it to no search, so it must not go again, whatever its acks.
func TestMarkedBatchAboveTheHighWatermark(t *testing.T) {
	t.Parallel()
	broker := compacted(t, NewBroker(t))
	cut := NewCutter(t, broker.ListenAddrs()[0])
	r := NewRigBefore(t, broker, []string{cut.Addr}, Patient, func(c *proxy.Config) { c.RaiseAcks = false })
	var lags atomic.Bool
	lags.Store(true)
	broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: Topic, Partitions: []kmsg.FetchResponseTopicPartition{{}}}}
		return resp, nil, lags.Load()
	})
	cut.NextAnswers(1)
	client := r.DialAs(t, r.Addr().String(), "shop")
	id := client.Send(keyed(1, "a"))
	Eventually(t, "two searches have failed", func() bool { return r.Logs.FilterMessage("can't search the log now").Len() >= 2 })
	lags.Store(false)
	Expect(t, "answer", AnswersOf(client.Receive(keyed(1, "a"), id)), []Answer{{0, 0, 0}})
	Expect(t, "log", r.Direct(t).Values(), "a")
}

// Too few replicas have a batch for acks=all. Its client gets Kafka's error, whether or not the log shows it.
func TestMarkNeedsItsReplicas(t *testing.T) {
	t.Parallel()
	for name, isHidden := range map[string]bool{"shown": false, "above the high watermark": true} {
		t.Run(name, func(t *testing.T) { testMarkNeedsItsReplicas(t, isHidden) })
	}
}

func testMarkNeedsItsReplicas(t *testing.T, isHidden bool) {
	t.Parallel()
	broker := compacted(t, NewBroker(t))
	cut := NewCutter(t, broker.ListenAddrs()[0])
	r := NewRigBefore(t, broker, []string{cut.Addr}, Patient)
	r.BrokerAddr = r.Addr().String()
	setTopic(r.Direct(t), "min.insync.replicas", "2")
	meta := r.Direct(t).Ask(upstream.AboutTopics(ask.WithTopicIDs, []string{Topic})).(*kmsg.MetadataResponse)
	for i := range meta.Topics[0].Partitions {
		p := &meta.Topics[0].Partitions[i]
		p.Replicas = append(p.Replicas, 9)
	}
	var lacks atomic.Bool
	lacks.Store(true)
	broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		resp := *meta
		resp.Version = req.GetVersion()
		return &resp, nil, lacks.Load() && !req.(*kmsg.MetadataRequest).IncludeTopicAuthorizedOperations
	})
	hideFromConsumers(broker, func() bool { return isHidden && lacks.Load() })
	cut.NextAnswers(1)
	client := r.Dial(t)
	Expect(t, "the first answer", client.Produce(keyed(-1, "a"))[0].Code, InDoubt)
	Expect(t, "an early retry", client.Produce(keyed(-1, "a"))[0].Code, InDoubt)
	lacks.Store(false)
	Expect(t, "the retry", client.Produce(keyed(-1, "a")), []Answer{{0, 0, 0}})
	Expect(t, "log", r.Direct(t).Values(), "a")
}

// A client gets an error for a batch that may be stored, and retries it in parts. Oncegate may no longer have its bytes.
func TestRetryOfAMarkedBatch(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ isStored, isForgotten bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			t.Parallel()
			r := ErrorRig(t, InDoubt, c.isStored)
			compacted(t, r.Broker)
			client := r.Dial(t)
			Expect(t, "the error", client.Produce(writeWords(9, "j=a k=b", Recent))[0].Code, InDoubt)
			if c.isForgotten {
				r.ForgetChains()
			}
			Expect(t, "a", client.Produce(writeWords(9, "j=a", Recent)), []Answer{{0, 0, 0}})
			Expect(t, "b", client.Produce(writeWords(9, "k=b", Recent)), []Answer{{0, 0, 1}})
			Expect(t, "a new b", client.Produce(writeWords(9, "k=b", Recent)), []Answer{{0, 0, 2}})
			Expect(t, "producer ids", producerIDs(r.Direct(t)), []bool{false, false, false})
		})
	}
}

// Oncegate is killed with a marked batch in flight. The next process finishes it, or leaves it to the retry.
func TestKilledWithAMarkedBatch(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ isStored, isLate bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			t.Parallel()
			first, client, handled := NewUnanswered(t, []bool{c.isStored})
			compacted(t, first.Broker)
			client.Send(keyed(1, "a"))
			Eventually(t, "it is in flight", handled)

			// An earlier release sends the journal's bytes and slot as they are.
			j, err := journal.Open(journal.Config{Dir: first.Snapshot(t), Size: 1 << 20, Log: zap.NewNop()})
			Expect(t, "the journal", err, nil)
			h, _ := wire.PeekBatch(j.Left[0].Bytes())
			Expect(t, "producer ids in the journal", []int64{h.ProducerID, j.Left[0].Slot.ProducerID}, []int64{-1, -1})
			j.Close()

			var second *Journaled
			if c.isLate {
				second = first.KillForLong(t, Patient)
			} else {
				second = first.Kill(t)
				Eventually(t, "it is finished", func() bool { return second.Stats().Rescued.Load() == 1 })
			}
			client = second.Dial(t)
			Expect(t, "the retry", client.Produce(keyed(1, "a")), []Answer{{0, 0, 0}})
			Expect(t, "the next value", client.Produce(keyed(1, "b")), []Answer{{0, 0, 1}})
			Expect(t, "producer ids", producerIDs(second.Direct(t)), []bool{false, false})
		})
	}
}

// Many connections begin to write to a topic at once. One question serves all.
func TestPolicyIsAskedOnce(t *testing.T) {
	t.Parallel()
	broker := compacted(t, NewBroker(t))
	r := NewRigBefore(t, broker, broker.ListenAddrs())
	var questions atomic.Int32
	broker.ControlKey(int16(kmsg.DescribeConfigs), func(kmsg.Request) (kmsg.Response, error, bool) {
		questions.Add(1)
		return nil, nil, false
	})
	clients := make(map[*Client]int32)
	for i := range 8 {
		c := r.DialAs(t, r.BrokerAddr, fmt.Sprint("client ", i))
		clients[c] = c.Send(keyed(1, "a"))
	}
	for c, id := range clients {
		c.Receive(keyed(1, "a"), id)
		c.Produce(keyed(1, "b"))
	}
	Expect(t, "questions", questions.Load(), 1)
	Expect(t, "producer ids", producerIDs(r.Direct(t)), make([]bool, 16))
}

// The broker is slow to tell the policy. Writes go on with marks, and change to producer ids once it has.
func TestPolicyThatComesLate(t *testing.T) {
	t.Parallel()
	r := NewRig(t, Patient)
	client := r.Dial(t)
	release := make(chan struct{})
	r.Broker.ControlKey(int16(kmsg.DescribeConfigs), func(kmsg.Request) (kmsg.Response, error, bool) {
		fake.Hold(r.Broker, release)
		return nil, nil, false
	})
	Expect(t, "the first write", client.Produce(keyed(1, "a")), []Answer{{0, 0, 0}})
	Expect(t, "producer ids", producerIDs(r.Direct(t)), []bool{false})
	close(release)
	Eventually(t, "a write has a producer id", func() bool {
		Expect(t, "the error", client.Produce(keyed(1, "b"))[0].Code, wire.None)
		return slices.Contains(producerIDs(r.Direct(t)), true)
	})
}

// A service closes the connection instead of telling the policy. Its topics keep their producer ids.
func TestPolicyThatCannotBeAsked(t *testing.T) {
	t.Parallel()
	r := NewRig(t, Patient)
	r.Broker.ControlKey(int16(kmsg.DescribeConfigs), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		return nil, errors.ErrUnsupported, true
	})
	client := r.Dial(t)
	Eventually(t, "a write has a producer id", func() bool {
		Expect(t, "the error", client.Produce(keyed(1, "a"))[0].Code, wire.None)
		return slices.Contains(producerIDs(r.Direct(t)), true)
	})
}

// Others have written 20 MiB since the client's last batch. The search for its next one does not read all that.
func TestSearchForAMarkLeavesOutOlderBatches(t *testing.T) {
	t.Parallel()
	for _, isStored := range []bool{false, true} {
		t.Run(fmt.Sprint("stored=", isStored), func(t *testing.T) {
			t.Parallel()
			broker := compacted(t, NewBroker(t))
			var mustCut atomic.Bool
			var readBytes atomic.Int64
			addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
				if x.Key == kmsg.Produce && mustCut.Swap(false) {
					if isStored {
						x.Forward()
					}
					x.Cut()
					return
				}
				answer := x.Forward()
				readBytes.Add(int64(len(answer)))
				x.Answer(answer)
			}))
			r := NewRigBefore(t, broker, []string{addr}, Patient)
			client, others := r.DialAs(t, r.Addr().String(), "shop"), r.Direct(t)
			client.Produce(keyed(1, "a"))
			older := ProduceRequest(9, 1, Batch{})
			header := kmsg.RecordBatch{FirstTimestamp: Recent - 1, MaxTimestamp: Recent - 1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1}
			older.Topics[0].Partitions[0].Records = batches.Of(header, kmsg.Record{Key: []byte("other"), Value: make([]byte, 512<<10)})
			for range 40 {
				Expect(t, "the others' error", others.Produce(older)[0].Code, wire.None)
			}
			newer := Plain(0, "b", Recent+1)
			newer.Keyed = true
			mustCut.Store(true)
			Expect(t, "answer", client.Produce(ProduceRequest(9, 1, newer)), []Answer{{0, 0, 41}})
			Expect(t, "the log's end", others.End(0), 42)
			Expect(t, fmt.Sprint("less than 6 MiB are read, not ", readBytes.Load()), readBytes.Load() < 6<<20, true)
		})
	}
}

// hideFromConsumers makes the high watermark stand still at 0, while hides says so. The broker answers other reads as usual.
func hideFromConsumers(broker *kfake.Cluster, hides func() bool) {
	broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: Topic, Partitions: []kmsg.FetchResponseTopicPartition{{}}}}
		return resp, nil, hides() && req.(*kmsg.FetchRequest).ReplicaID == kafkalog.AsConsumer
	})
}

// The followers stay away. A client with acks=1 does not wait for them, and its batch is stored once.
func TestMarkedBatchIsFoundAtItsLeader(t *testing.T) {
	t.Parallel()
	broker := compacted(t, NewBroker(t))
	cut := NewCutter(t, broker.ListenAddrs()[0])
	r := NewRigBefore(t, broker, []string{cut.Addr}, Patient, func(c *proxy.Config) { c.LowerAcks = true })
	hideFromConsumers(broker, func() bool { return true })
	cut.NextAnswers(1)
	Expect(t, "answer", r.DialAs(t, r.Addr().String(), "shop").Produce(keyed(1, "a")), []Answer{{0, 0, 0}})
	Expect(t, "the log's end", r.Direct(t).End(0), 1)
}

// The followers stay away, and Oncegate is killed. The retry does not wait for them, and is stored once.
func TestMarkedBatchIsFoundAtItsLeaderAfterAKill(t *testing.T) {
	t.Parallel()
	for name, kill := range map[string]func(*Journaled, *testing.T, ...func(*proxy.Config)) *Journaled{
		"back at once": func(r *Journaled, t *testing.T, change ...func(*proxy.Config)) *Journaled {
			return NewJournaled(t, r.Broker, r.Snapshot(t), change...)
		},
		"back late": (*Journaled).KillForLong,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first, client, handled := NewUnanswered(t, []bool{true})
			hideFromConsumers(compacted(t, first.Broker), func() bool { return true })
			client.Send(keyed(1, "a"))
			Eventually(t, "it is in flight", handled)
			second := kill(first, t, raiseAuto, func(c *proxy.Config) { c.GiveUp = 2 * time.Second })
			client = second.Dial(t)
			Eventually(t, "the retry succeeds", func() bool { return client.Produce(keyed(1, "a"))[0].Code == wire.None })
			Expect(t, "the log's end", second.Direct(t).End(0), 1)
		})
	}
}

// setAppendTime gives a batch the current time, as a topic with LogAppendTime does. The embedded broker would break its checksum.
func setAppendTime(batch []byte) {
	const firstTimestamp, maxTimestamp = 27, 35 // where the header has them
	for _, at := range []int{firstTimestamp, maxTimestamp} {
		binary.BigEndian.PutUint64(batch[at:], uint64(time.Now().UnixMilli()))
	}
	wire.SealBatch(batch)
}

// The log has the broker's timestamps, and the client's clock is an hour ahead. Its retry comes two minutes after an error.
func TestLateRetryOfAMarkFromTheFuture(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		broker := b.NewBroker()
		var hasFailed atomic.Bool
		addr := b.ListenBefore(broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
			if asked := new(wire.Produce); x.Key == kmsg.Produce && asked.Peek(x.Request) == nil {
				setAppendTime(asked.Records(x.Request, 0))
			}
			answer := x.Forward()
			if x.Key == kmsg.Produce && !hasFailed.Swap(true) {
				answer = ErrorInstead(tap.Prefixed(answer), InDoubt)[frame.LengthPrefix:]
			}
			x.Answer(answer)
		}))
		r := b.NewRigBefore(broker, []string{addr}, except, func(c *proxy.Config) { c.InDoubtTTL = time.Hour })
		req := ProduceRequest(9, 1, Plain(0, "a", time.Now().Add(time.Hour).UnixMilli()))
		send := func() Answer {
			return r.DialAs(t, r.Addr().String(), "shop").Produce(req)[0]
		}
		Expect(t, "the error", send().Code, InDoubt)
		time.Sleep(2 * time.Minute)
		Expect(t, "the retry", send(), Answer{0, 0, 0})
	})
}
