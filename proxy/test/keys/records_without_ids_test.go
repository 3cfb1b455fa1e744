package proxy

import (
	"testing"

	"github.com/oncegate/oncegate/test/redis"
)

// A batch has two values for a record key, and no idempotency key. Its retry is recognised as on
// any other topic. The older value must not be stored behind the newer one.
func TestKeylessRetryOfTwoValues(t *testing.T) {
	t.Parallel()
	r := newRig(t, byHeader)
	b := plain(0, "12", recent)
	b.keyed = true
	r.hangUp(t, r.dial(t), b)
	expect(t, "retry", r.insist(t, b).code, 0)
	expect(t, "log", r.values(t), "12")
}

// A message with an idempotency key brings a newer value. After that, the older value is a new message.
func TestKeyedValueEndsAKeylessOne(t *testing.T) {
	t.Parallel()
	r := newRig(t, byHeader)
	older, newer := plain(0, "1", recent), plain(0, "2", recent)
	older.keyed, newer.keyed, newer.ids = true, true, "a"
	r.hangUp(t, r.dial(t), older)
	expect(t, "answers", []int16{r.insist(t, newer).code, r.insist(t, older).code}, []int16{0, 0})
	expect(t, "log", r.values(t), "121")
}

// An idempotent producer begins its sequences again, as franz-go does after PurgeTopicsFromClient.
// Its messages have no key, and equal the earlier ones. It gets a broker's error, and no success
// without a copy. Then it begins a new epoch.
func TestKeylessSequencesBeginAgain(t *testing.T) {
	t.Parallel()
	for name, store := range map[string]func(*Config){"in memory": byHeader, "shared": sharing(t, redis.Start(t))} {
		r := newRig(t, store)
		pid := r.dial(t).producerID()
		send := func(epoch int16, first int32) int16 {
			b := plain(0, "a", recent)
			b.pid, b.epoch, b.first = pid, epoch, first
			return r.insist(t, b).code
		}
		for first := range int32(6) {
			expect(t, name+": new", send(0, first), 0)
		}
		expect(t, name+": a retry of the oldest batch in flight", send(0, 1), 0)
		expect(t, name+": from the beginning", send(0, 0), 45)
		expect(t, name+": a new epoch", send(1, 0), 0)
		expect(t, name+": log end", r.direct(t).end(0), 7)
	}
}
