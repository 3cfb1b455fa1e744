package proxy

import (
	"testing"
)

// A batch has two values for a record key, and no idempotency key. Its retry is recognised as on
// any other topic. The older value must not be stored behind the newer one.
func TestKeylessRetryOfTwoValues(t *testing.T) {
	r := newRig(t, byHeader)
	b := plain(0, "12", recent)
	b.keyed = true
	r.hangUp(t, r.dial(t), b)
	expect(t, "retry", r.insist(t, b).code, 0)
	expect(t, "log", r.values(t), "12")
}

// A message with an idempotency key brings a newer value. After that, the older value is a new message.
func TestKeyedValueEndsAKeylessOne(t *testing.T) {
	r := newRig(t, byHeader)
	older, newer := plain(0, "1", recent), plain(0, "2", recent)
	older.keyed, newer.keyed, newer.ids = true, true, "a"
	r.hangUp(t, r.dial(t), older)
	expect(t, "answers", []int16{r.insist(t, newer).code, r.insist(t, older).code}, []int16{0, 0})
	expect(t, "log", r.values(t), "121")
}
