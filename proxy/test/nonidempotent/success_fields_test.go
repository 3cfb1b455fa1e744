package nonidempotent_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// Oncegate answers a retry by itself. The answer has the log start offset, and the time at which the
// broker has appended the records.
func TestOwnSuccessHasAllFields(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"sequences", "stamp", "stamp after a restart", "keys", "keys, inside a batch"} {
		for _, clock := range []string{"CreateTime", "LogAppendTime"} {
			t.Run(fmt.Sprint(way, " ", clock), func(t *testing.T) {
				t.Parallel()
				r := NewRig(t)
				direct := r.Direct(t)
				write := func(req *kmsg.ProduceRequest) *kmsg.ProduceRequest {
					if b := req.Topics[0].Partitions[0].Records; clock == "LogAppendTime" {
						b[22] |= 8 // kfake takes the type from the batch's attributes
						wire.SealBatch(b)
					}
					return req
				}
				direct.Produce(writeWords(9, "x y z", Recent))
				Expect(t, "purge", r.Broker.DeleteRecords(Topic, 0, 2), nil)
				retry, offset, time := write(writeWords(9, "a b", Recent)), int64(3), int64(-1)
				switch way {
				case "sequences":
					c := r.Dial(t)
					retry, time = write(ProduceRequest(9, -1, Batch{PID: c.ProducerID(), Count: 2, Timestamp: Recent})), Recent
					c.Produce(retry)
				case "stamp":
					giveUpOn(r, t, r.Dial(t), retry, false)
				case "stamp after a restart":
					first := NewJournaled(t, r.Broker, t.TempDir())
					giveUpOn(first.Rig, t, first.Dial(t), retry, false)
					r = first.Kill(t).Rig
				default:
					r = NewRigBefore(t, r.Broker, r.Broker.ListenAddrs(), ByContent)
					Eventually(t, "it is stored", func() bool { return r.Dial(t).Produce(retry)[0].Code == 0 })
					if way != "keys" {
						retry, offset = writeWords(9, "b", Recent), 4
					}
				}
				if clock == "LogAppendTime" {
					time = newestTime(direct)
				}
				got := firstAnswer(r.Dial(t).Ask(retry))
				Expect(t, "answered by Oncegate", r.Stats().Duplicates.Load(), 1)
				Expect(t, "offset, log start, time", []int64{got.BaseOffset, got.LogStartOffset, got.LogAppendTime}, []int64{offset, 2, time})
			})
		}
	}
}

// newestTime returns the timestamp of the batch at offset 3.
func newestTime(c *Client) int64 {
	req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, part.FetchOffset, part.PartitionMaxBytes = 11, 3, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: Topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	var b kmsg.RecordBatch
	Expect(c.T, "batch", b.ReadFrom(c.Ask(req).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches), nil)
	return b.MaxTimestamp
}
