package emulator

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/fake"
)

// A producer writes rarely, and others write more meanwhile than a search reads. Its batch is still
// found if the answer gets lost.
func TestEmulateQuietProducerOfABusyPartition(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		for _, others := range []int{1, maxReads + 10} {
			k := fake.StartPlain(t)
			var lose, next atomic.Bool
			k.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
				if fetch := req.(*kmsg.FetchRequest); fetch.MaxBytes == 1<<20 {
					fetch.Topics[0].Partitions[0].PartitionMaxBytes = 1 // as if each batch had 1 MiB
				}
				return nil, nil, false
			})
			k.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
				lose.Store(next.Swap(false))
				return nil, nil, false
			})
			d := lossy(t, &lose)
			client := through(t, d, k)
			produce(t, client, "a")
			direct := fake.Through(t, fake.Dial(t), k, kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0))
			produce(t, direct, slices.Repeat([]string{"x"}, others)...)
			d.started = d.started.Add(-time.Minute)
			next.Store(true)
			produce(t, client, "b")
			if n := strings.Count(fake.Stored(t, k), "b"); n != 1 {
				t.Errorf("behind %d other batches: stored %d times", others, n)
			}
		}
	})
}
