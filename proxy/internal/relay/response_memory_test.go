package proxy

import (
	"strings"
	"testing"

	"github.com/oncegate/oncegate/proxy/internal/relay"
)

// Many connections keep their last requests until they know that the answers have arrived. They ask
// in time, so that they stay within their share of the memory. Beyond it, answers would count as
// arrived without a question.
func TestAnsweredRequestsStayWithinTheirShare(t *testing.T) {
	t.Parallel()
	const budget = 4 << 20
	r := newRig(t, func(c *Config) { c.MemoryBudget = budget })
	var all []*testClient
	for range 20 {
		all = append(all, r.dial(t))
	}
	for range relay.ToldAnswers {
		for _, c := range all {
			expect(t, "code", c.produce(produceRequest(9, 1, plain(0, strings.Repeat("a", 150), recent)))[0].code, 0)
			if kept := r.relay.Remembered(); kept >= budget/relay.ToldShare {
				t.Fatalf("%d bytes are kept", kept)
			}
		}
	}
}
