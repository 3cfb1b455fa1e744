package proxy

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
)

// Copies are forgotten, for their age or their number, while k=1 is still being sent again. k=2 must
// wait for it all the same.
func TestSweepWhileABatchIsSentAfterAKill(t *testing.T) {
	t.Parallel()
	first, c, handled := newUnanswered(t, []bool{false})
	c.send(produceValue(1, "1", -1, 0))
	eventually(t, "k=1 is in flight", handled)
	var refused atomic.Int32
	first.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		first.broker.KeepControl()
		if refused.Add(1) > 5 {
			return nil, nil, false
		}
		return refusal(req, wire.NotEnoughReplicas), nil, true
	})
	second := first.kill(t)
	second.receipts.Sweep(time.Now().Add(time.Hour))
	eventually(t, "the broker takes batches again", func() bool { return refused.Load() >= 5 })
	expect(t, "k=2", second.dial(t).produce(produceValue(1, "2", -1, 0))[0].code, 0)
	eventually(t, "k=1 is stored", func() bool { return second.Stats().Rescued.Load() == 1 })
	expect(t, "log", second.values(t), "12")
}
