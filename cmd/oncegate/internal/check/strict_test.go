package check

import "testing"

func TestALogThatWentBackFailsAStrictCheck(t *testing.T) {
	r := New()
	r.OpenConflicts = new(0)
	for _, topics := range [][]string{nil, {"payments"}} {
		r.WentBack(topics)
		if r.MayLackMessages() != (topics != nil) {
			t.Errorf("with %v, messages may be missing: %v", topics, r.MayLackMessages())
		}
	}
}

func TestOnlyAPlainCheckHasALimitForDeadLetters(t *testing.T) {
	for _, readsAll := range []bool{false, true} {
		c := &checker{plan: Plan{ReadsAll: readsAll}}
		ctx, cancel := c.timeForLetters(t.Context())
		if _, hasLimit := ctx.Deadline(); hasLimit == readsAll {
			t.Errorf("ReadsAll is %v, and the limit %v", readsAll, hasLimit)
		}
		cancel()
	}
}
