package proxy

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
)

func firstAnswer(r kmsg.Response) *kmsg.ProduceResponseTopicPartition {
	return &r.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
}

// answerNext makes the broker answer the next Produce request with an error, and with what f adds.
func (r *rig) answerNext(code int16, f func(*kmsg.ProduceResponse)) {
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := refusal(req, code).(*kmsg.ProduceResponse)
		resp.Topics[0].TopicID = req.(*kmsg.ProduceRequest).Topics[0].TopicID
		f(resp)
		return resp, nil, true
	})
}

// Of the client's batch "a b c d", the broker gets two records, and blames the second.
func TestBlamedRecordOfAShortenedBatch(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change []func(*Config)
		before func(*testing.T, *rig)
	}{
		"left out": {nil, func(t *testing.T, r *rig) { r.giveUpOn(t, r.dial(t), writeWords(9, "a c", recent), false) }},
		"old slot": {nil, func(t *testing.T, r *rig) { r.giveUpOn(t, r.dial(t), writeWords(9, "b d", recent), true) }},
		"keys":     {[]func(*Config){byContent}, func(t *testing.T, r *rig) { r.insist(t, plain(0, "ac", recent)) }},
		"old slot of keys": {[]func(*Config){byContent}, func(t *testing.T, r *rig) {
			r.insist(t, plain(0, "x", recent))
			r.answerNext(wire.RequestTimedOut, func(*kmsg.ProduceResponse) {})
			r.dial(t).produce(writeWords(9, "b d", recent))
		}},
	} {
		for _, version := range []int16{8, 9, 12} {
			t.Run(fmt.Sprint(name, version), func(t *testing.T) {
				t.Parallel()
				r := newRig(t, c.change...)
				c.before(t, r)
				r.answerNext(87, func(resp *kmsg.ProduceResponse) {
					told := firstAnswer(resp)
					told.LogStartOffset, told.ErrorMessage, resp.ThrottleMillis = 5, kmsg.StringPtr("[RecordError(batchIndex=1, message='x')]"), 9
					told.ErrorRecords = []kmsg.ProduceResponseTopicPartitionErrorRecord{{RelativeOffset: 1, ErrorMessage: kmsg.StringPtr("of message with offset 1")}}
					told.UnknownTags.Set(7, []byte("new"))
				})
				resp := r.dial(t).ask(writeWords(version, "a b c d", recent))
				got := firstAnswer(resp)
				if len(got.ErrorRecords) != 1 {
					t.Fatalf("no record is blamed: %+v", got)
				}
				expect(t, "answer", []any{got.ErrorCode, got.LogStartOffset, *got.ErrorMessage}, []any{87, 5, "[RecordError(batchIndex=3, message='x')]"})
				expect(t, "record", []any{got.ErrorRecords[0].RelativeOffset, *got.ErrorRecords[0].ErrorMessage}, []any{3, "of message with offset 3"})
				if name != "old slot of keys" { // that is written over another connection, in version 8
					expect(t, "throttle", resp.(*kmsg.ProduceResponse).ThrottleMillis, 9)
					expect(t, "has the unknown tag", got.UnknownTags.Len() == 1, version >= 9)
				}
			})
		}
	}
}

// Oncegate writes a part of a retry in a request of its own, and the leader has moved. The client
// learns the new leader, with an address of Oncegate's.
func TestNewLeaderFromOwnRequest(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.giveUpOn(t, r.dial(t), writeWords(9, "a b", recent), true)
	r.answerNext(wire.NotLeaderOrFollower, func(resp *kmsg.ProduceResponse) {
		leader := &firstAnswer(resp).CurrentLeader
		leader.LeaderID, leader.LeaderEpoch = 0, 4
		resp.Brokers = []kmsg.ProduceResponseBroker{{NodeID: 0, Host: "127.0.0.1", Port: portNumber(t, r.broker.ListenAddrs()[0])}}
	})
	resp := r.dial(t).ask(writeWords(10, "a", recent)).(*kmsg.ProduceResponse)
	got := firstAnswer(resp)
	expect(t, "leader", []any{got.ErrorCode, got.CurrentLeader.LeaderID, got.CurrentLeader.LeaderEpoch}, []any{wire.NotLeaderOrFollower, 0, 4})
	if len(resp.Brokers) != 1 {
		t.Fatalf("endpoints: %v", resp.Brokers)
	}
	expect(t, "port", resp.Brokers[0].Port, portNumber(t, r.addr))
}

func portNumber(t *testing.T, addr string) (port int32) {
	t.Helper()
	_, err := fmt.Sscanf(addr, "127.0.0.1:%d", &port)
	expect(t, addr, err, nil)
	return port
}

// The broker throttles a request of Oncegate's own. Its connection is the client's, so the client is told.
func TestThrottleFromOwnRequest(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.giveUpOn(t, r.dial(t), writeWords(9, "a b", recent), true)
	r.answerNext(wire.None, func(resp *kmsg.ProduceResponse) { firstAnswer(resp).BaseOffset, resp.ThrottleMillis = 0, 9 })
	resp := r.dial(t).ask(writeWords(9, "a", recent)).(*kmsg.ProduceResponse)
	expect(t, "answer", []any{answersOf(resp), resp.ThrottleMillis}, []any{[]answerOf{{}}, 9})
}

// Kafka answers a duplicate with its timestamp as the log append time. A client without a producer id
// has sent no duplicate.
func TestRefilledSlotHasNoLogAppendTime(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.giveUpOn(t, r.dial(t), writeWords(9, "a", recent), true)
	r.answerNext(wire.None, func(resp *kmsg.ProduceResponse) {
		told := firstAnswer(resp)
		told.BaseOffset, told.LogStartOffset, told.LogAppendTime = 3, 2, recent
		told.UnknownTags.Set(7, []byte("new"))
	})
	got := firstAnswer(r.dial(t).ask(writeWords(9, "a", recent+1)))
	expect(t, "answer", []int64{got.BaseOffset, got.LogStartOffset, got.LogAppendTime}, []int64{3, 2, -1})
	expect(t, "unknown tags", got.UnknownTags.Len(), 1)
}

// Kafka repeats a name that is not UTF-8 with U+FFFD in it. The client gets that answer, and so do the
// request's other topics.
func TestTopicNameIsNotUTF8(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.answerNext(3, func(resp *kmsg.ProduceResponse) {
		resp.Topics = resp.Topics[:2] // the last two are the same topic for Kafka
		resp.Topics[1].Topic = "a\uFFFDb"
	})
	c, req := r.dial(t), writeWords(9, "a", recent)
	for _, name := range []string{"a\xffb", "a\xe2\x82b"} {
		topic := req.Topics[0]
		topic.Topic = name
		req.Topics = append(req.Topics, topic)
	}
	resp := c.ask(req).(*kmsg.ProduceResponse)
	expect(t, "answers", []any{answersOf(resp), resp.Topics[1].Topic}, []any{[]answerOf{{0, 3, -1}, {0, 3, -1}}, "a\uFFFDb"})
	expect(t, "next request", c.produce(writeWords(9, "a", recent)), []answerOf{{}})
}

// refuseStamps makes the broker answer with an error to each batch for which it is true.
func (r *rig) refuseStamps(code int16, is func(producerID int64) bool) {
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		h, _ := wire.PeekBatch(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records)
		if h.ProducerID < 0 || !is(h.ProducerID) {
			return nil, nil, false
		}
		return refusal(req, code), nil, true
	})
}

// The broker refuses a batch because of its stamp. The client gets an error after which it tries again,
// and its retry is stored.
func TestErrorsAboutTheStampStayInside(t *testing.T) {
	t.Parallel()
	for _, code := range []int16{31, 43, 48, 49, 90, 120} {
		for _, doubt := range []bool{false, true} { // whether an earlier attempt may have filled the slot
			t.Run(fmt.Sprint(code, " in doubt=", doubt), func(t *testing.T) {
				t.Parallel()
				r := newRig(t)
				c, req := r.dial(t), writeWords(9, "a", recent)
				if doubt {
					r.answerNext(wire.RequestTimedOut, func(*kmsg.ProduceResponse) {})
					expect(t, "first", c.produce(req)[0].code, wire.RequestTimedOut)
				}
				var refused atomic.Int64 // the first producer id, plus 1
				r.refuseStamps(code, func(id int64) bool {
					refused.CompareAndSwap(0, id+1)
					return code == 31 || code == 43 || refused.Load() == id+1
				})
				got := c.produce(req)[0]
				expect(t, "error", got.code, wire.NotEnoughReplicas)
				if code == 43 { // the topic is remembered
					c = r.dial(t)
				}
				for tries := 0; got.code == wire.NotEnoughReplicas && tries < 2; tries++ {
					got = c.produce(req)[0]
				}
				expect(t, "retry", got, answerOf{})
			})
		}
	}
}

// The same for records with keys. They get a new slot at once.
func TestForgottenStampOfKeys(t *testing.T) {
	t.Parallel()
	r := newRig(t, byContent)
	r.insist(t, plain(0, "a", recent))
	var refused atomic.Int64
	r.refuseStamps(49, func(id int64) bool { return refused.CompareAndSwap(0, id+1) || refused.Load() == id+1 })
	c, req := r.dial(t), writeWords(9, "b", recent)
	expect(t, "error", c.produce(req)[0].code, wire.NotEnoughReplicas)
	expect(t, "retry", c.produce(req), []answerOf{{0, 0, 1}})
}
