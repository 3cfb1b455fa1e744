package proxy

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
)

// Oncegate answers a retry by itself. The answer has the log start offset, and the time at which the
// broker has appended the records.
func TestOwnSuccessHasAllFields(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"sequences", "stamp", "stamp after a restart", "keys", "keys, inside a batch"} {
		for _, clock := range []string{"CreateTime", "LogAppendTime"} {
			t.Run(fmt.Sprint(way, " ", clock), func(t *testing.T) {
				t.Parallel()
				r := newRig(t)
				direct := r.direct(t)
				write := func(req *kmsg.ProduceRequest) *kmsg.ProduceRequest {
					if b := req.Topics[0].Partitions[0].Records; clock == "LogAppendTime" {
						b[22] |= 8 // kfake takes the type from the batch's attributes
						wire.SealBatch(b)
					}
					return req
				}
				direct.produce(writeWords(9, "x y z", recent))
				expect(t, "purge", r.broker.DeleteRecords(testTopic, 0, 2), nil)
				retry, offset, time := write(writeWords(9, "a b", recent)), int64(3), int64(-1)
				switch way {
				case "sequences":
					c := r.dial(t)
					retry, time = write(produceRequest(9, -1, testBatch{pid: c.producerID(), count: 2, timestamp: recent})), recent
					c.produce(retry)
				case "stamp":
					r.giveUpOn(t, r.dial(t), retry, false)
				case "stamp after a restart":
					first := newJournaled(t, r.broker, t.TempDir())
					first.giveUpOn(t, first.dial(t), retry, false)
					r = first.kill(t).rig
				default:
					r = newRigBefore(t, r.broker, r.broker.ListenAddrs(), byContent)
					eventually(t, "it is stored", func() bool { return r.dial(t).produce(retry)[0].code == 0 })
					if way != "keys" {
						retry, offset = writeWords(9, "b", recent), 4
					}
				}
				if clock == "LogAppendTime" {
					time = direct.newestTime()
				}
				got := firstAnswer(r.dial(t).ask(retry))
				expect(t, "answered by Oncegate", r.Stats().Duplicates.Load(), 1)
				expect(t, "offset, log start, time", []int64{got.BaseOffset, got.LogStartOffset, got.LogAppendTime}, []int64{offset, 2, time})
			})
		}
	}
}

// newestTime returns the timestamp of the batch at offset 3.
func (c *testClient) newestTime() int64 {
	req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, part.FetchOffset, part.PartitionMaxBytes = 11, 3, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: testTopic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	var b kmsg.RecordBatch
	expect(c.t, "batch", b.ReadFrom(c.ask(req).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches), nil)
	return b.MaxTimestamp
}
