package proxy

import (
	"testing"
	"time"

	"github.com/oncegate/oncegate/upstream"
)

// Kafka has no idempotence. A batch is stored, and Oncegate is killed before it knows. The
// application sends its messages again a minute later, with new timestamps.
func TestKeysAfterAKillWithoutIdempotence(t *testing.T) {
	emulating := func(c *Config) {
		withoutIdempotence(c)
		c.Cluster = upstream.NewCluster(upstream.Config{Brokers: c.Bootstrap, DialTimeout: 2 * time.Second, RefreshInterval: time.Minute, Log: c.Log}, c.Dialer)
	}
	// "ac" fits into the slot of "ab". Written there, it must store nothing.
	for again, ifStored := range map[string]string{"ab": "ab", "abc": "abc", "ac": "abc"} {
		for stored, want := range map[bool]string{true: ifStored, false: again} {
			dir := t.TempDir()
			first, c, handled := newUnanswered(t, []bool{stored}, keysIn(dir), emulating)
			c.send(produceRequest(9, 1, plain(0, "ab", recent-time.Minute.Milliseconds())))
			eventually(t, "it is sent", handled)
			second, _ := killed(t, first.broker, dir, emulating)
			expect(t, "again", second.insist(t, plain(0, again, recent)).code, 0)
			expect(t, "log", second.values(t), want)
		}
	}
}
