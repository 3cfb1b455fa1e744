package proxy

import (
	"testing"
	"time"

	"github.com/oncegate/oncegate/upstream"
)

// withoutIdempotence makes Oncegate check the sequences itself.
func withoutIdempotence(c *Config) {
	c.GiveUp = time.Minute
	c.Dialer = upstream.NewDialer(upstream.Config{Brokers: c.Bootstrap, DialTimeout: patience, Idempotence: upstream.ByOncegate, Log: c.Log})
	c.Cluster = upstream.NewCluster(upstream.Config{Brokers: c.Bootstrap, DialTimeout: patience, RefreshInterval: time.Minute, Log: c.Log}, c.Dialer)
}

// Kafka has no idempotence. A batch is stored, and Oncegate is killed before it knows. The retry has
// a later timestamp, which says nothing of where in the log the batch is.
func TestLateRetryAfterAKillWithoutIdempotence(t *testing.T) {
	t.Parallel()
	for _, later := range []time.Duration{0, 30 * time.Second} {
		t.Run(later.String(), func(t *testing.T) {
			first, c, handled := newUnanswered(t, []bool{true}, withoutIdempotence)
			then := time.Now().Add(-later)
			c.send(produceRequest(9, 1, plain(0, "a", then.UnixMilli())))
			eventually(t, "it is stored", handled)
			second := first.killForLong(t, withoutIdempotence)
			expect(t, "retry", second.dial(t).produce(produceRequest(9, 1, plain(0, "a", time.Now().UnixMilli())))[0].code, 0)
			expect(t, "log", second.values(t), "a")
		})
	}
}
