package nonidempotent_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// Copies are forgotten, for their age or their number, while k=1 is still being sent again. k=2 must
// wait for it all the same.
func TestSweepWhileABatchIsSentAfterAKill(t *testing.T) {
	t.Parallel()
	first, c, handled := NewUnanswered(t, []bool{false})
	c.Send(produceValue(1, "1", -1, 0))
	Eventually(t, "k=1 is in flight", handled)
	var refused atomic.Int32
	first.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		first.Broker.KeepControl()
		if refused.Add(1) > 5 {
			return nil, nil, false
		}
		return Refusal(req, wire.NotEnoughReplicas), nil, true
	})
	second := first.Kill(t)
	second.Receipts.Sweep(time.Now().Add(time.Hour))
	Eventually(t, "the broker takes batches again", func() bool { return refused.Load() >= 5 })
	Expect(t, "k=2", second.Dial(t).Produce(produceValue(1, "2", -1, 0))[0].Code, 0)
	Eventually(t, "k=1 is stored", func() bool { return second.Stats().Rescued.Load() == 1 })
	Expect(t, "log", second.Values(t), "12")
}
