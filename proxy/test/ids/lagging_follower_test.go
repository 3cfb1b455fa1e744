package ids_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/retries/receipts"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// The leader has a batch, but a follower hangs. Meanwhile its records come again in other batches,
// many times. No search finds them. They must not be stored again for that.
func TestIDsWhileAFollowerLags(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t, NotFilling, func(c *proxy.Config) { c.GiveUp = time.Minute })
	sent := make(chan *kmsg.ProduceRequest, 1)
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		sent <- req.(*kmsg.ProduceRequest)
		return Refusal(req, InDoubt), nil, true
	})
	Expect(t, "first", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "ab", Recent)))[0].Code, InDoubt)
	Expect(t, "the leader has it", r.Direct(t).Produce(<-sent)[0].Code, 0)
	var lags atomic.Bool
	lags.Store(true)
	r.LagsWhile(&lags)
	claimOf(r, t).Searches = receipts.MaxSearches - 1
	Expect(t, "while it lags", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "b", Recent)))[0].Code, 7)
	lags.Store(false)
	Expect(t, "after that", r.Insist(t, Plain(0, "ab", Recent)).Code, 0)
	Expect(t, "log end", r.Direct(t).End(0), 2)
}
