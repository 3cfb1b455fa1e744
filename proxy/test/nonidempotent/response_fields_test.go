package nonidempotent_test

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

func firstAnswer(r kmsg.Response) *kmsg.ProduceResponseTopicPartition {
	return &r.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
}

// answerNext makes the broker answer the next Produce request with an error, and with what f adds.
func answerNext(r *Rig, code int16, f func(*kmsg.ProduceResponse)) {
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := Refusal(req, code).(*kmsg.ProduceResponse)
		resp.Topics[0].TopicID = req.(*kmsg.ProduceRequest).Topics[0].TopicID
		f(resp)
		return resp, nil, true
	})
}

// Of the client's batch "a b c d", the broker gets two records, and blames the second.
func TestBlamedRecordOfAShortenedBatch(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change []func(*proxy.Config)
		before func(*testing.T, *Rig)
	}{
		"left out": {nil, func(t *testing.T, r *Rig) { giveUpOn(r, t, r.Dial(t), writeWords(9, "a c", Recent), false) }},
		"old slot": {nil, func(t *testing.T, r *Rig) {
			giveUpOn(r, t, r.Dial(t), writeWords(9, "b d", Recent), true)
			r.ForgetChains()
		}},
		"keys": {[]func(*proxy.Config){ByContent}, func(t *testing.T, r *Rig) { r.Insist(t, Plain(0, "ac", Recent)) }},
		"old slot of keys": {[]func(*proxy.Config){ByContent}, func(t *testing.T, r *Rig) {
			r.Insist(t, Plain(0, "x", Recent))
			answerNext(r, InDoubt, func(*kmsg.ProduceResponse) {})
			r.Dial(t).Produce(writeWords(9, "b d", Recent))
		}},
	} {
		for _, version := range []int16{8, 9, 12} {
			t.Run(fmt.Sprint(name, version), func(t *testing.T) {
				t.Parallel()
				r := NewRig(t, c.change...)
				c.before(t, r)
				answerNext(r, 87, func(resp *kmsg.ProduceResponse) {
					told := firstAnswer(resp)
					told.LogStartOffset, told.ErrorMessage, resp.ThrottleMillis = 5, new("[RecordError(batchIndex=1, message='x')]"), 9
					told.ErrorRecords = []kmsg.ProduceResponseTopicPartitionErrorRecord{{RelativeOffset: 1, ErrorMessage: new("of message with offset 1")}}
					told.UnknownTags.Set(7, []byte("new"))
				})
				resp := r.Dial(t).Ask(writeWords(version, "a b c d", Recent))
				got := firstAnswer(resp)
				if len(got.ErrorRecords) != 1 {
					t.Fatalf("no record is blamed: %+v", got)
				}
				Expect(t, "answer", []any{got.ErrorCode, got.LogStartOffset, *got.ErrorMessage}, []any{87, 5, "[RecordError(batchIndex=3, message='x')]"})
				Expect(t, "record", []any{got.ErrorRecords[0].RelativeOffset, *got.ErrorRecords[0].ErrorMessage}, []any{3, "of message with offset 3"})
				Expect(t, "throttle", resp.(*kmsg.ProduceResponse).ThrottleMillis, 9)
				Expect(t, "has the unknown tag", got.UnknownTags.Len() == 1, version >= 9)
			})
		}
	}
}

// The leader has moved, and the client has a login of its own. So it learns the new leader, with an address of
// Oncegate's.
func TestNewLeaderForAClientWithItsOwnLogin(t *testing.T) {
	t.Parallel()
	r, _ := PassingRig(t)
	c := r.As(t, "alice", "apple")
	c.WarmUp()
	answerNext(r, wire.NotLeaderOrFollower, func(resp *kmsg.ProduceResponse) {
		leader := &firstAnswer(resp).CurrentLeader
		leader.LeaderID, leader.LeaderEpoch = 0, 4
		resp.Brokers = []kmsg.ProduceResponseBroker{{NodeID: 0, Host: "127.0.0.1", Port: portNumber(t, r.Broker.ListenAddrs()[0])}}
	})
	resp := c.Ask(writeWords(10, "a", Recent)).(*kmsg.ProduceResponse)
	got := firstAnswer(resp)
	Expect(t, "leader", []any{got.ErrorCode, got.CurrentLeader.LeaderID, got.CurrentLeader.LeaderEpoch}, []any{wire.NotLeaderOrFollower, 0, 4})
	if len(resp.Brokers) != 1 {
		t.Fatalf("endpoints: %v", resp.Brokers)
	}
	Expect(t, "port", int(resp.Brokers[0].Port), r.PortOf(0))
}

func portNumber(t *testing.T, addr string) (port int32) {
	t.Helper()
	_, err := fmt.Sscanf(addr, "127.0.0.1:%d", &port)
	Expect(t, addr, err, nil)
	return port
}

// The broker throttles a request of Oncegate's own. Its connection is the client's, so the client is told.
func TestThrottleFromOwnRequest(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	giveUpOn(r, t, r.Dial(t), writeWords(9, "a b", Recent), true)
	answerNext(r, wire.None, func(resp *kmsg.ProduceResponse) { firstAnswer(resp).BaseOffset, resp.ThrottleMillis = 0, 9 })
	resp := r.Dial(t).Ask(writeWords(9, "a", Recent)).(*kmsg.ProduceResponse)
	Expect(t, "answer", []any{AnswersOf(resp), resp.ThrottleMillis}, []any{[]Answer{{}}, 9})
}

// Kafka answers a duplicate with its timestamp as the log append time. A client without a producer id
// has sent no duplicate.
func TestRefilledSlotHasNoLogAppendTime(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	giveUpAfter(r, t, r.Dial(t), stamp.ShortestTimeout, writeWords(9, "a", Recent), true)
	r.ForgetChains()
	answerNext(r, wire.None, func(resp *kmsg.ProduceResponse) {
		told := firstAnswer(resp)
		told.BaseOffset, told.LogStartOffset, told.LogAppendTime = 3, 2, Recent
	})
	got := firstAnswer(r.Dial(t).Ask(writeWords(9, "a", Recent+1)))
	Expect(t, "answer", []int64{got.BaseOffset, got.LogStartOffset, got.LogAppendTime}, []int64{3, 2, -1})
}

// Kafka repeats a name that is not UTF-8 with U+FFFD in it.  The client gets that error, and the
// request's other topics are stored.
func TestTopicNameIsNotUTF8(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := Refusal(req, wire.UnknownTopicOrPartition).(*kmsg.ProduceResponse)
		resp.Topics = resp.Topics[:1] // both are the same topic for Kafka
		isOdd := resp.Topics[0].Topic != Topic
		resp.Topics[0].Topic = "a\uFFFDb"
		return resp, nil, isOdd
	})
	c, req := r.Dial(t), writeWords(9, "a", Recent)
	for _, name := range []string{"a\xffb", "a\xe2\x82b"} {
		topic := req.Topics[0]
		topic.Topic = name
		req.Topics = append(req.Topics, topic)
	}
	resp := c.Ask(req).(*kmsg.ProduceResponse)
	Expect(t, "answers", AnswersOf(resp)[:2], []Answer{{}, {0, wire.UnknownTopicOrPartition, -1}})
	Expect(t, "next request", c.Produce(writeWords(9, "a", Recent)), []Answer{{0, 0, 1}})
}

// refuseStamps makes the broker answer with an error to each batch for which it is true.
func refuseStamps(r *Rig, code int16, is func(producerID int64) bool) {
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		h, _ := wire.PeekBatch(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records)
		if h.ProducerID < 0 || !is(h.ProducerID) {
			return nil, nil, false
		}
		return Refusal(req, code), nil, true
	})
}

// The broker refuses a batch because of its stamp. Oncegate takes another stamp. If the broker takes no stamp at all,
// the batch goes without one.
func TestErrorsAboutTheStampStayInside(t *testing.T) {
	t.Parallel()
	for _, code := range []int16{31, 43, 48, 49, 90, 120} {
		for _, doubt := range []bool{false, true} { // whether an earlier attempt may have filled the slot
			t.Run(fmt.Sprint(code, " in doubt=", doubt), func(t *testing.T) {
				t.Parallel()
				r := NewRig(t)
				c, req := r.Dial(t), writeWords(9, "a", Recent)
				if doubt {
					answerNext(r, InDoubt, func(*kmsg.ProduceResponse) {})
					Expect(t, "first", c.Produce(req)[0].Code, InDoubt)
				}
				var refused atomic.Int64 // the first producer id, plus 1
				refuseStamps(r, code, func(id int64) bool {
					refused.CompareAndSwap(0, id+1)
					return code == 31 || code == 43 || refused.Load() == id+1
				})
				got := c.Produce(req)[0]
				if code == 31 || code == 43 {
					Expect(t, "without a stamp", got, Answer{})
				}
				if code == 43 { // the topic is remembered
					Expect(t, "another client", r.Dial(t).Produce(req), []Answer{{0, 0, 1}})
					Expect(t, "unprotected", r.Stats().Unprotected.Load(), 1)
				}
				for tries := 0; got.Code == wire.NotEnoughReplicas && tries < 2; tries++ {
					got = c.Produce(req)[0]
				}
				Expect(t, "retry", got, Answer{})
			})
		}
	}
}

// The same for records with keys. They get a new slot at once.
func TestForgottenStampOfIDs(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByContent)
	r.Insist(t, Plain(0, "a", Recent))
	var refused atomic.Int64
	refuseStamps(r, 49, func(id int64) bool { return refused.CompareAndSwap(0, id+1) || refused.Load() == id+1 })
	c, req := r.Dial(t), writeWords(9, "b", Recent)
	Expect(t, "answer", c.Produce(req), []Answer{{0, 0, 1}})
	Expect(t, "a stamp was refused", refused.Load() != 0, true)
}
