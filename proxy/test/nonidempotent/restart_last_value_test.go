package nonidempotent_test

import (
	"testing"
	"time"

	. "github.com/oncegate/oncegate/proxy/internal/proxytest"
)

// k=1 and k=2 are in flight when Oncegate is killed, and it is left to the client to send them again.
// The log must end with k=2, and hold it twice only if that is needed.
func TestValuesAreRetriedAfterAKill(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stored   []bool
		together bool
		want     string
	}{
		"none stored, together":     {[]bool{false, false}, true, "12"},
		"both stored, together":     {[]bool{true, true}, true, "12"},
		"both stored, one by one":   {[]bool{true, true}, false, "12"},
		"second stored, together":   {[]bool{false, true}, true, "212"},
		"second stored, one by one": {[]bool{false, true}, false, "212"},
	} {
		t.Run(name, func(t *testing.T) {
			first, client, handled := NewUnanswered(t, c.stored)
			one, two := produceValue(1, "1", -1, 0), produceValue(1, "2", -1, 0)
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
			Expect(t, "log", second.Values(t), c.want)
		})
	}
}
