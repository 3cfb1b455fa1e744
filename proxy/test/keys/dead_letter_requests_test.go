package keys_test

import (
	"crypto/rand"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/store/deadletter"
	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/test/wait"
	"github.com/oncegate/oncegate/upstream"
)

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
	kafka := deadletter.Kafka{Brokers: broker.ListenAddrs(), Dialer: upstream.NewDialer(upstream.Config{Brokers: broker.ListenAddrs(), DialTimeout: wait.Limit})}
	producer, err := kafka.Producer(t.Context(), "left-out")
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	var sending sync.WaitGroup
	for range callers {
		all := make([]deadletter.Message, each)
		for i := range all {
			all[i] = deadletter.Message{Record: identity.Record{Value: make([]byte, 100_000)}, Partition: int32(i % partitions)}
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
