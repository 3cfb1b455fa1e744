package emulator

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// leaderEnds lets the test say where the leader's own log of partition 0 ends. Consumers see less, if
// the followers are behind.
func leaderEnds(k *kfake.Cluster, end func() int64) {
	k.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		if asked := req.(*kmsg.ListOffsetsRequest); asked.ReplicaID != kafkalog.AsReplica || asked.Topics[0].Partitions[0].Partition != 0 {
			return nil, nil, false
		}
		r := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		r.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "orders", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: end()}}}}
		return r, nil, true
	})
}

// Others keep writing to a partition, so its followers are always a little behind. A search must not
// run after the end of the log.
func TestEmulateSearchInBusyLog(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		p, k := newByHand(t, 1)
		var end atomic.Int64
		leaderEnds(k, func() int64 { return end.Add(1) })
		k.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
			k.KeepControl()
			told := kmsg.FetchResponseTopicPartition{HighWatermark: end.Load() - 1}
			for at := req.(*kmsg.FetchRequest).Topics[0].Partitions[0].FetchOffset; at < told.HighWatermark; at++ {
				told.RecordBatches = append(told.RecordBatches, batches.Of(kmsg.RecordBatch{FirstOffset: at}, kmsg.Record{})...)
			}
			r := req.ResponseKind().(*kmsg.FetchResponse)
			r.Topics = []kmsg.FetchResponseTopic{{Topic: "orders", Partitions: []kmsg.FetchResponseTopicPartition{told}}}
			return r, nil, true
		})
		p.conn.(*emulated).standIn.cfg.FailAmbiguous = true
		p.id = 7 // from an earlier process
		if p.write(1, 0, 0); end.Load() > 4 {
			t.Errorf("asked %d times for the end of the log", end.Load())
		}
	})
}

// While a partition has too few in-sync replicas, the end of its log can't be read. That must not stop
// the broker's other partitions.
func TestEmulateSearchWithTooFewReplicas(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		p, k := newByHand(t, 2)
		defer time.AfterFunc(30*time.Second, func() { p.conn.Close() }).Stop()
		var end atomic.Int64
		end.Store(1)
		leaderEnds(k, end.Load)
		p.id = 7 // from an earlier process
		// Only the first attempt waits long.
		for range 7 {
			p.write(1, kerr.NotLeaderForPartition.Code, 0)
		}
		p.write(1, 0, 1)
		end.Store(0)
		p.write(2, kerr.OutOfOrderSequenceNumber.Code, 0)
		p.write(1, 0, 0)
	})
}

// Kafka answers a reader that is over its quota without any topic (KIP-219). The search goes on after
// the pause.
func TestEmulateSearchOverQuota(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		p, k := newByHand(t, 1)
		p.write(0, 0, 0)
		k.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r := req.ResponseKind().(*kmsg.FetchResponse)
			r.ThrottleMillis = 20
			return r, nil, true
		})
		if p.write(0, 0, 0); k.PartitionInfo("orders", 0).HighWatermark != 1 {
			t.Error("the retry was stored again")
		}
	})
}

// A stored batch has moved to remote storage. Its retry is not stored again. While that storage
// hangs, the client has to try again.
func TestEmulateSearchInRemoteStorage(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		for takes, want := range map[time.Duration]int16{0: wire.None, time.Second: wire.None, time.Hour: wire.NotLeaderOrFollower} {
			p, k := newByHand(t, 1)
			p.write(0, 0, 0)
			fake.Tier(k, 1, takes)
			if p.write(0, want, 0); k.PartitionInfo("orders", 0).HighWatermark != 1 {
				t.Errorf("reading takes %v: the retry was stored again", takes)
			}
		}
	})
}
