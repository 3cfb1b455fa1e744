package proxy

import "testing"

// k=1 waits at a broker that hangs. The client keeps that connection, and writes k=2 to the new
// leader. After a kill, k=1 must not be sent to the new leader.
func TestOvertakenValueIsNotSentAfterAKill(t *testing.T) {
	t.Parallel()
	for client, want := range map[string]string{"test": "2x", "another one": "21x"} {
		t.Run(client, func(t *testing.T) {
			first, old, handled := newUnanswered(t, []bool{false})
			old.send(produceValue(1, "1", -1, 0))
			eventually(t, "k=1 is in flight", handled)
			c := first.dial(t)
			c.name = client
			expect(t, "k=2", c.produce(produceValue(1, "2", -1, 0)), []answerOf{{}})
			second := first.kill(t)
			expect(t, "a message without a key", second.dial(t).produce(produceRequest(9, 1, plain(0, "x", 7)))[0].code, 0)
			expect(t, "log", second.values(t), want)
		})
	}
}
