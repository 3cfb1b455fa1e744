package idempotent_test

import (
	"testing"
	"time"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// Kafka has no idempotence. A batch is stored, and Oncegate is killed before it knows. The retry has
// a later timestamp, which says nothing of where in the log the batch is.
func TestLateRetryAfterAKillWithoutIdempotence(t *testing.T) {
	t.Parallel()
	for _, later := range []time.Duration{0, 30 * time.Second} {
		t.Run(later.String(), func(t *testing.T) {
			first, c, handled := NewUnanswered(t, []bool{true}, WithoutIdempotence)
			then := time.Now().Add(-later)
			c.Send(ProduceRequest(9, 1, Plain(0, "a", then.UnixMilli())))
			Eventually(t, "it is stored", handled)
			second := first.KillForLong(t, WithoutIdempotence)
			Expect(t, "retry", second.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "a", time.Now().UnixMilli())))[0].Code, 0)
			Expect(t, "log", second.Values(t), "a")
		})
	}
}
