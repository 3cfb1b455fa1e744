package ids_test

import (
	"context"
	"crypto/rand"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/test/kit/wait"
	"github.com/oncegate/oncegate/upstream"
)

// restoringProducer returns the producer that restore uses.
func restoringProducer(t *testing.T, up upstream.Config) *deadletter.Producer {
	cluster := upstream.NewCluster(up, upstream.NewDialer(up))
	go cluster.Run(t.Context())
	producer, err := deadletter.Kafka{Cluster: cluster}.Producer(t.Context(), deadTopic)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(producer.Close)
	return producer
}

// Several callers write megabytes to many partitions of one broker.
func TestDeadLetterRequestsStayBelowAMegabyte(t *testing.T) {
	t.Parallel()
	const partitions, callers, each = 8, 3, 40
	broker := fake.Start(t, kfake.SeedTopics(partitions, "left-out"))
	var largest atomic.Int64
	broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		largest.Store(max(largest.Load(), int64(len(req.AppendTo(nil)))))
		return nil, nil, false
	})
	producer := restoringProducer(t, upstream.Config{Brokers: broker.ListenAddrs(), DialTimeout: wait.Limit})
	var sending sync.WaitGroup
	for range callers {
		all := make([]deadletter.Message, each)
		for i := range all {
			all[i] = deadletter.Message{Value: make([]byte, 100_000), Partition: int32(i % partitions)}
			rand.Read(all[i].Value) // so that it can't be compressed
		}
		sending.Go(func() {
			if err := producer.Send(all); err != nil {
				t.Error(err)
			}
		})
	}
	sending.Wait()
	if size := largest.Load(); size < 100_000 || size >= 1_000_000 {
		t.Errorf("the largest request has %d bytes", size)
	}
}

// Every second acknowledgement is lost. In the control, the broker does not see the producer id.
func TestRestoreStoresOnceAfterALostAcknowledgement(t *testing.T) {
	t.Parallel()
	for isControl, want := range map[bool]int64{false: 6, true: 12} {
		broker := fake.Start(t, kfake.SeedTopics(1, deadTopic))
		broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			if isControl {
				batch := req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records
				wire.StampBatch(batch, -1, -1, -1)
				wire.SealBatch(batch)
			}
			return nil, nil, false
		})
		var writes atomic.Int32
		front := tap.Before(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
			if x.Key == kmsg.Produce && writes.Add(1)%2 == 1 {
				x.Forward()
				x.Cut()
				return
			}
			x.Pass()
		}))
		network := func(ctx context.Context, _ string) (net.Conn, error) { return fake.Dial(t)(ctx, front) }
		producer := restoringProducer(t, upstream.Config{Brokers: broker.ListenAddrs(), DialTimeout: wait.Limit, Network: network})
		for range 3 {
			if err := producer.Send(make([]deadletter.Message, 2)); err != nil {
				t.Fatal(err)
			}
		}
		if got := broker.PartitionInfos(deadTopic)[0].HighWatermark; got != want {
			t.Errorf("control: %t; the topic has %d messages, want %d", isControl, got, want)
		}
	}
}
