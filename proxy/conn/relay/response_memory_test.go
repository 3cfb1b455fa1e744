package relay_test

import (
	"strings"
	"testing"

	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/conn/relay"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// Many connections keep their last requests until they know that the answers have arrived. They ask
// in time, so that they stay within their share of the memory. Beyond it, answers would count as
// arrived without a question.
func TestAnsweredRequestsStayWithinTheirShare_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	const budget = 4 << 20
	r := NewRig(t, func(c *proxy.Config) { c.MemoryBudget = budget })
	var all []*Client
	for range 20 {
		all = append(all, r.Dial(t))
	}
	for range relay.MaxUnconfirmed {
		for _, c := range all {
			Expect(t, "code", c.Produce(ProduceRequest(9, 1, Plain(0, strings.Repeat("a", 150), Recent)))[0].Code, 0)
			if kept := r.Relay.Remembered(); kept >= budget/relay.UnconfirmedShare {
				t.Fatalf("%d bytes are kept", kept)
			}
		}
	}
}
