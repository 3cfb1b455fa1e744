package nonidempotent_test

import (
	"testing"
	"time"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// k=1 and k=2 are in flight when Oncegate is killed, and it is left to the client to send them again.
// The log must end with k=2, and hold it once.
func TestValuesAreRetriedAfterAKill(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stored   []bool
		together bool
	}{
		"none stored, together":   {[]bool{false, false}, true},
		"both stored, together":   {[]bool{true, true}, true},
		"both stored, one by one": {[]bool{true, true}, false},
		"second sent, together":   {[]bool{false, true}, true},
		"second sent, one by one": {[]bool{false, true}, false},
	} {
		t.Run(name, func(t *testing.T) {
			first, client, handled := NewUnansweredBehind(t, c.stored)
			one, two := produceValues("1"), produceValues("2")
			client.Send(one)
			client.Send(two)
			Eventually(t, "both are in flight", handled)
			second := first.KillForLong(t)
			client = second.Dial(t)
			if c.together {
				release := make(chan struct{})
				second.HoldProduce(release)
				time.AfterFunc(50*time.Millisecond, func() { close(release) }) // the broker takes a while
				for _, id := range []int32{client.Send(one), client.Send(two)} {
					Expect(t, "code", AnswersOf(client.Receive(one, id))[0].Code, 0)
				}
			} else {
				Expect(t, "k=1", client.Produce(one)[0].Code, 0)
				Expect(t, "k=2", client.Produce(two)[0].Code, 0)
			}
			Expect(t, "log", second.Values(t), "w12")
		})
	}
}
