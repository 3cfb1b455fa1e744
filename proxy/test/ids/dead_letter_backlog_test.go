package ids_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// Eight clients have a batch of repeats each, whose letters take several parts. The broker needs 64 seconds for all, and each
// client begins again after 30.
func TestABacklogOfDeadLettersDrainsWhileClientsTimeOut(t *testing.T) {
	t.Parallel()
	const clients, each, attempts = 8, 8, 4
	letter := &deadletter.Letter{Topic: Topic}
	letter.Value = make([]byte, 500_000)
	letters := func(first int, yield func(*deadletter.Letter) bool) error {
		for i := first; i < each && yield(letter); i++ {
		}
		return nil
	}
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := withLettersAt(b, time.Minute, func(x *tap.Exchange) {
			if x.Key == kmsg.Produce {
				time.Sleep(time.Second)
			}
			x.Pass()
		})
		w := deadletter.NewWriter(deadletter.Kafka{Cluster: r.Config.Cluster}, 5*time.Second, new(counts.Letters), zap.NewNop())
		defer w.Close()
		var done, timeouts atomic.Int32
		var writing sync.WaitGroup
		for range clients {
			writing.Go(func() {
				for range attempts {
					ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
					err := w.Write(ctx, deadTopic, letters)
					cancel()
					if err == nil {
						done.Add(1)
						return
					}
					timeouts.Add(1)
				}
			})
		}
		writing.Wait()
		time.Sleep(time.Minute) // for the last request
		if done.Load() != clients || timeouts.Load() == 0 {
			t.Errorf("%d of %d clients are done, after %d timeouts", done.Load(), clients, timeouts.Load())
		}
	})
}
