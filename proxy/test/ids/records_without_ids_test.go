package ids_test

import (
	"testing"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// A batch has two values for a record key, and no idempotency key. Its retry is recognised as on
// any other topic. The older value must not be stored behind the newer one.
func TestRetryWithoutIDOfTwoValues(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader)
	b := Plain(0, "12", Recent)
	b.Keyed = true
	r.HangUp(t, r.Dial(t), b)
	Expect(t, "retry", r.Insist(t, b).Code, 0)
	Expect(t, "log", r.Values(t), "12")
}

// A message with an idempotency key brings a newer value. After that, the older value is a new message.
func TestValueWithAnIDEndsOneWithout(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader)
	older, newer := Plain(0, "1", Recent), Plain(0, "2", Recent)
	older.Keyed, newer.Keyed, newer.IDs = true, true, "a"
	r.HangUp(t, r.Dial(t), older)
	Expect(t, "answers", []int16{r.Insist(t, newer).Code, r.Insist(t, older).Code}, []int16{0, 0})
	Expect(t, "log", r.Values(t), "121")
}

// An idempotent producer begins its sequences again, as franz-go does after PurgeTopicsFromClient.
// Its messages have no id, and equal the earlier ones. It gets a broker's error, and no success
// without a copy. Then it begins a new epoch.
func TestSequencesWithoutIDsBeginAgain(t *testing.T) {
	t.Parallel()
	for name, store := range map[string]func(*proxy.Config){"in memory": ByHeader, "shared": Sharing(t, redis.Start(t))} {
		r := NewRig(t, store)
		pid := r.Dial(t).ProducerID()
		send := func(epoch int16, first int32) int16 {
			b := Plain(0, "a", Recent)
			b.PID, b.Epoch, b.First = pid, epoch, first
			return r.Insist(t, b).Code
		}
		for first := range int32(6) {
			Expect(t, name+": new", send(0, first), 0)
		}
		Expect(t, name+": a retry of the oldest batch in flight", send(0, 1), 0)
		Expect(t, name+": from the beginning", send(0, 0), 45)
		Expect(t, name+": a new epoch", send(1, 0), 0)
		Expect(t, name+": log end", r.Direct(t).End(0), 7)
	}
}
