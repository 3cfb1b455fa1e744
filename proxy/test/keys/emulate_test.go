package proxy

import (
	"testing"
	"time"
)

// Kafka has no idempotence. A batch is stored, and Oncegate is killed before it knows. The
// application sends its messages again a minute later, with new timestamps.
func TestKeysAfterAKillWithoutIdempotence(t *testing.T) {
	t.Parallel()
	// "ac" fits into the slot of "ab". Written there, it must store nothing.
	for again, ifStored := range map[string]string{"ab": "ab", "abc": "abc", "ac": "abc"} {
		for stored, want := range map[bool]string{true: ifStored, false: again} {
			dir := t.TempDir()
			first, c, handled := newUnanswered(t, []bool{stored}, keysIn(dir), withoutIdempotence)
			c.send(produceRequest(9, 1, plain(0, "ab", recent-time.Minute.Milliseconds())))
			eventually(t, "it is sent", handled)
			second, _ := killed(t, first.broker, dir, withoutIdempotence)
			expect(t, "again", second.insist(t, plain(0, again, recent)).code, 0)
			expect(t, "log", second.values(t), want)
		}
	}
}
