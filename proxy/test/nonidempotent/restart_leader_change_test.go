package nonidempotent_test

import (
	"testing"

	. "github.com/oncegate/oncegate/proxy/internal/proxytest"
)

// k=1 waits at a broker that hangs. The client keeps that connection, and writes k=2 to the new
// leader. After a kill, k=1 must not be sent to the new leader.
func TestOvertakenValueIsNotSentAfterAKill(t *testing.T) {
	t.Parallel()
	for client, want := range map[string]string{"test": "2x", "another one": "21x"} {
		t.Run(client, func(t *testing.T) {
			first, old, handled := NewUnanswered(t, []bool{false})
			old.Send(produceValue(1, "1", -1, 0))
			Eventually(t, "k=1 is in flight", handled)
			c := first.Dial(t)
			c.Name = client
			Expect(t, "k=2", c.Produce(produceValue(1, "2", -1, 0)), []Answer{{}})
			second := first.Kill(t)
			Expect(t, "a message without a key", second.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "x", 7)))[0].Code, 0)
			Expect(t, "log", second.Values(t), want)
		})
	}
}
