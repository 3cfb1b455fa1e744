package proxy

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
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
			var change []func(*Config)
			if c.emulate {
				change = append(change, withoutIdempotence)
			}
			r := newRig(t, change...)
			client, now := r.dial(t), time.Now().UnixMilli()
			pid, next := client.producerID(), int32(0)
			batch := func(value string) *kmsg.ProduceRequest {
				next++
				return produceRequest(9, -1, testBatch{pid: pid, first: next - 1, values: value, timestamp: now})
			}
			if c.restart {
				client.produce(batch("a"))
				client = newRigBefore(t, r.broker, r.broker.ListenAddrs(), change...).dial(t)
			}
			r.broker.ControlKey(int16(c.refused), func(req kmsg.Request) (kmsg.Response, error, bool) {
				if offsets, ok := req.ResponseKind().(*kmsg.ListOffsetsResponse); ok {
					offsets.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: testTopic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: c.code}}}}
					return offsets, nil, true
				}
				return refusal(req, c.code), nil, true
			})
			end := int64(next)
			first, second := batch("b"), batch("c")
			var got []answerOf
			for range 5 {
				got = nil
				for _, id := range []int32{client.send(first), client.send(second)} {
					got = append(got, answersOf(client.receive(first, id))...)
				}
				t.Log(got)
			}
			expect(t, "retries", got, []answerOf{{0, 0, end}, {0, 0, end + 1}})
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
			var change []func(*Config)
			if c.emulate {
				change = append(change, withoutIdempotence)
			}
			r := newRig(t, change...)
			client, now := r.dial(t), time.Now().UnixMilli()
			pid := client.producerID()
			batch := func(epoch int16, first int32, value string) *kmsg.ProduceRequest {
				return produceRequest(9, -1, testBatch{pid: pid, epoch: epoch, first: first, values: value, timestamp: now})
			}
			client.produce(batch(0, 0, "a"))
			client.produce(batch(0, 1, "b"))
			if c.deleted {
				remove := kmsg.NewPtrDeleteRecordsRequest()
				remove.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: testTopic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 2}}}}
				client.receive(remove, client.send(remove))
			}
			r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				return refusal(req, c.code), nil, true
			})
			first, second := batch(1, 0, "c"), batch(1, 1, "d")
			var got []answerOf
			for range 3 {
				got = nil
				for _, id := range []int32{client.send(first), client.send(second)} {
					got = append(got, answersOf(client.receive(first, id))...)
				}
			}
			expect(t, "retries", got, []answerOf{{0, 0, 2}, {0, 0, 3}})
		})
	}
}
