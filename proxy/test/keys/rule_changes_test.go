package proxy

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/proxy/keyed"
)

// The rules change while producers write. The new rule decides from the next batch on. The retries of
// idempotent producers are still recognised, and the broker never refuses their sequences.
func TestKeyRulesChange(t *testing.T) {
	t.Parallel()
	none, content := []keyed.Rule{}, []keyed.Rule{{Topics: testTopic, By: records.ByContent}}
	r := newKeyedRig(t, func(c *Config) { c.Keys.Rules = none })
	stored := int64(0)
	send := func(c *testClient, b *testBatch, values string, want int64) {
		t.Helper()
		next := plain(0, values, recent)
		next.pid, next.epoch, next.first = b.pid, b.epoch, b.first
		expect(t, "answer", c.produce(produceRequest(9, 1, next)), []answerOf{{0, 0, want}})
		if b.pid >= 0 {
			b.first++
		}
		stored = max(stored, want+1)
		expect(t, "log end", c.end(0), stored)
	}
	retry := func(c *testClient, b *testBatch, values string, want int64) {
		t.Helper()
		b.first--
		send(c, b, values, want)
	}
	begin := func(pid bool) (*testClient, *testBatch) {
		c, b := r.dial(t), plain(0, "", recent)
		if pid {
			b.pid, b.epoch, b.first = c.producerID(), 0, 0
		}
		return c, &b
	}
	early, earlyBatch := begin(true)
	plainly, plainBatch := begin(false)
	send(early, earlyBatch, "a", 0)
	send(plainly, plainBatch, "a", 1)

	r.SetKeyRules(content)
	retry(early, earlyBatch, "a", 0)
	send(early, earlyBatch, "e", 2)
	send(early, earlyBatch, "e", 2) // it has the new rule
	retry(early, earlyBatch, "e", 2)
	send(plainly, plainBatch, "b", 3)
	send(plainly, plainBatch, "b", 3)
	late, lateBatch := begin(true)
	send(late, lateBatch, "b", 3)
	send(late, lateBatch, "c", 4)

	for _, rules := range [][]keyed.Rule{none, {{Topics: testTopic, By: records.ByContent, Observe: true}}, {{Topics: testTopic, Header: "id"}}} {
		r.SetKeyRules(content)
		send(late, lateBatch, "c", 4)
		r.SetKeyRules(rules)
		retry(late, lateBatch, "c", 4)
		send(late, lateBatch, "c", stored)
		retry(late, lateBatch, "c", stored-1)
		send(early, earlyBatch, "c", stored)
		send(plainly, plainBatch, "c", stored)
		another, anotherBatch := begin(true)
		send(another, anotherBatch, "c", stored)
	}
}

// An idempotent client began without a rule. A batch of it fails with an error after which Oncegate
// forgets the client's batches. The next one must not get the new rule: it would be stored without
// the one that failed.
func TestProducerKeepsItsRuleAfterAnError(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t, func(c *Config) { c.Keys.Rules = []keyed.Rule{} })
	c := r.dial(t)
	b := plain(0, "a", recent)
	b.pid, b.epoch, b.first = c.producerID(), 0, 0
	expect(t, "without a rule", c.produce(produceRequest(9, -1, b)), []answerOf{{0, 0, 0}})
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 3), nil, true })
	b.first, b.values = 1, "b"
	expect(t, "the one that fails", c.produce(produceRequest(9, -1, b)), []answerOf{{0, 3, -1}})
	r.SetKeyRules([]keyed.Rule{{Topics: testTopic, By: records.ByContent}})
	b.first, b.values = 2, "c"
	if got := c.produce(produceRequest(9, -1, b)); got[0].code == 0 {
		t.Errorf("the next one: got %v, want an error", got)
	}
	expect(t, "log end", r.direct(t).end(0), 1)
	b.first, b.values = 1, "b"
	c.produce(produceRequest(9, -1, b)) // it may be held back once, since this broker does not name its producers
	for i, value := range []string{"b", "c", "d", "d"} {
		b.first, b.values = int32(1+i), value
		expect(t, "then "+value, c.produce(produceRequest(9, -1, b)), []answerOf{{0, 0, min(int64(1+i), 3)}})
	}
}

// Observe sees a key whose message is refused. Enforce must not take it for stored.
func TestObservedKeysAreNotEnforced(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t, func(c *Config) { c.Keys.Rules[0].Observe = true })
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 10), nil, true })
	expect(t, "observed", r.insist(t, plain(0, "a", recent)).code, 10)
	r.SetKeyRules([]keyed.Rule{{Topics: testTopic, By: records.ByContent}})
	for range 2 {
		expect(t, "enforced", r.insist(t, plain(0, "a", recent)), answerOf{0, 0, 0})
	}
	expect(t, "log end", r.dial(t).end(0), 1)
}
