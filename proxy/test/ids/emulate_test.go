package ids_test

import (
	"testing"
	"time"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// Kafka has no idempotence. A batch is stored, and Oncegate is killed before it knows. The
// application sends its messages again a minute later, with new timestamps.
func TestIDsAfterAKillWithoutIdempotence_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	// "ac" fits into the slot of "ab". Written there, it must store nothing.
	for again, ifStored := range map[string]string{"ab": "ab", "abc": "abc", "ac": "abc"} {
		for stored, want := range map[bool]string{true: ifStored, false: again} {
			dir := t.TempDir()
			first, c, handled := NewUnanswered(t, []bool{stored}, idsIn(dir), WithoutIdempotence)
			c.Send(ProduceRequest(9, 1, Plain(0, "ab", Recent-time.Minute.Milliseconds())))
			Eventually(t, "it is sent", handled)
			second, _ := killed(t, first.Broker, dir, WithoutIdempotence)
			Expect(t, "again", second.Insist(t, Plain(0, again, Recent)).Code, 0)
			Expect(t, "log", second.Values(t), want)
		}
	}
}
