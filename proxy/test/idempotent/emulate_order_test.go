package idempotent_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// A producer has two batches in flight, and Oncegate knows no stored one. The broker refuses the first.
// If the second were stored, the first would never be.
func TestNoBatchOvertakesARefusedOne(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		emulate, restart bool
		refused          kmsg.Key
		code             int16
	}{
		"control":                   {false, true, kmsg.Produce, kerr.NotEnoughReplicas.Code},
		"restart, too few replicas": {true, true, kmsg.Produce, kerr.NotEnoughReplicas.Code},
		"restart, no leader":        {true, true, kmsg.Produce, kerr.NotLeaderForPartition.Code},
		"restart, no end of log":    {true, true, kmsg.ListOffsets, kerr.NotLeaderForPartition.Code},
		"new producer":              {true, false, kmsg.Produce, kerr.NotLeaderForPartition.Code},
	} {
		t.Run(name, func(t *testing.T) {
			var change []func(*proxy.Config)
			if c.emulate {
				change = append(change, WithoutIdempotence)
			}
			r := NewRig(t, change...)
			client, now := r.Dial(t), time.Now().UnixMilli()
			pid, next := client.ProducerID(), int32(0)
			batch := func(value string) *kmsg.ProduceRequest {
				next++
				return ProduceRequest(9, -1, Batch{PID: pid, First: next - 1, Values: value, Timestamp: now})
			}
			if c.restart {
				client.Produce(batch("a"))
				client = NewRigBefore(t, r.Broker, r.Broker.ListenAddrs(), change...).Dial(t)
			}
			r.Broker.ControlKey(int16(c.refused), func(req kmsg.Request) (kmsg.Response, error, bool) {
				if offsets, ok := req.ResponseKind().(*kmsg.ListOffsetsResponse); ok {
					offsets.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: Topic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: c.code}}}}
					return offsets, nil, true
				}
				return Refusal(req, c.code), nil, true
			})
			end := int64(next)
			first, second := batch("b"), batch("c")
			var got []Answer
			for range 5 {
				got = nil
				for _, id := range []int32{client.Send(first), client.Send(second)} {
					got = append(got, AnswersOf(client.Receive(first, id))...)
				}
				t.Log(got)
			}
			Expect(t, "retries", got, []Answer{{0, 0, end}, {0, 0, end + 1}})
		})
	}
}

// Clients begin a new epoch after a batch has timed out. The broker refuses the first batch of that
// epoch. If the second were stored, the first would never be.
func TestNoBatchOvertakesTheFirstOfAnEpoch(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		emulate, deleted bool
		code             int16
	}{
		"control":         {false, false, kerr.NotLeaderForPartition.Code},
		"no leader":       {true, false, kerr.NotLeaderForPartition.Code},
		"deleted records": {true, true, kerr.NotEnoughReplicas.Code},
	} {
		t.Run(name, func(t *testing.T) {
			var change []func(*proxy.Config)
			if c.emulate {
				change = append(change, WithoutIdempotence)
			}
			r := NewRig(t, change...)
			client, now := r.Dial(t), time.Now().UnixMilli()
			pid := client.ProducerID()
			batch := func(epoch int16, first int32, value string) *kmsg.ProduceRequest {
				return ProduceRequest(9, -1, Batch{PID: pid, Epoch: epoch, First: first, Values: value, Timestamp: now})
			}
			client.Produce(batch(0, 0, "a"))
			client.Produce(batch(0, 1, "b"))
			if c.deleted {
				remove := kmsg.NewPtrDeleteRecordsRequest()
				remove.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: Topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 2}}}}
				client.Receive(remove, client.Send(remove))
			}
			r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				return Refusal(req, c.code), nil, true
			})
			first, second := batch(1, 0, "c"), batch(1, 1, "d")
			var got []Answer
			for range 3 {
				got = nil
				for _, id := range []int32{client.Send(first), client.Send(second)} {
					got = append(got, AnswersOf(client.Receive(first, id))...)
				}
			}
			Expect(t, "retries", got, []Answer{{0, 0, 2}, {0, 0, 3}})
		})
	}
}
