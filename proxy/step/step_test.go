package step_test

import (
	"testing"

	"github.com/oncegate/oncegate/proxy/step"
	. "github.com/oncegate/oncegate/proxy/test/steptest"
)

func TestRequestIsRepeatableOnlyIfAllBatchesHaveSequences(t *testing.T) {
	p := &step.Request{Batches: []step.Batch{{Disposition: step.Tracked}, {Disposition: step.Stamped}}}
	Expect(t, "with sequences", p.Repeatable(), true)
	p.Batches = append(p.Batches, step.Batch{Disposition: step.Untracked})
	Expect(t, "with one batch without", p.Repeatable(), false)
	Expect(t, "without batches", new(step.Request).Repeatable(), false)
}

func TestReplaceChangesOnlyTheNamedBatches(t *testing.T) {
	c := NewWorld(t).Connect()
	p := c.Read(Plain("a"), Plain("b c"), Plain("d"))
	Expect(t, "error", c.View.Replace(p, step.Replacements{1: Plain("c")}), nil)
	Expect(t, "request", p.Sent, Frame(-1, Plain("a"), Plain("c"), Plain("d")))
	Expect(t, "view", c.View.RecordsOf(1), Plain("c"))
}

func TestClientsDifferByUserClientIDAndHost(t *testing.T) {
	w := NewWorld(t)
	digest := func(user, id, host string) string {
		c := w.Connect().Client
		c.User, c.Host = user, host
		c.SetName(id)
		return c.Digest()
	}
	first := digest("ann", "app", "one")
	Expect(t, "another connection", digest("ann", "app", "one") == first, true)
	Expect(t, "another user", digest("bob", "app", "one") == first, false)
	Expect(t, "another client id", digest("ann", "job", "one") == first, false)
	Expect(t, "another host", digest("ann", "app", "two") == first, false)
	Expect(t, "the same letters", digest("an", "napp", "one") == first, false)
}
